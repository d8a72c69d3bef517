"""The commands with which the manual of 0.5.0 installed three servers. Never edit them."""
# ruff: noqa: E501

USER_AND_UNITS = """
sudo useradd --system --user-group --home-dir /var/lib/ottla --shell /usr/sbin/nologin ottla
sudo install -m 644 systemd/ottla.service systemd/ottla@.service /etc/systemd/system/
"""

CERTIFICATES = """
ottla certs create --out certs --host a.example --host b.example --host c.example
scp certs/ca.pem certs/broker-0.pem certs/broker-0-key.pem a.example:
scp certs/ca.pem certs/broker-1.pem certs/broker-1-key.pem b.example:
scp certs/ca.pem certs/broker-2.pem certs/broker-2-key.pem c.example:
"""

START = """
sudo install -d /etc/ottla
sudo install -m 644 ca.pem /etc/ottla/ca.pem
sudo install -m 644 broker-$ID.pem /etc/ottla/broker.pem
sudo install -m 640 -g ottla broker-$ID-key.pem /etc/ottla/broker-key.pem
rm broker-$ID-key.pem

sudo tee /etc/ottla/ottla.toml > /dev/null <<EOF
node.id = $ID
broker.rack = "$RACK"
controller.quorum.voters = "0@a.example:7092,1@b.example:7092,2@c.example:7092"
log.dir = "/var/lib/ottla"
default.replication.factor = 3
min.insync.replicas = 2

grpc.listen = "0.0.0.0:7092"
grpc.advertised = "$NAME:7092"
grpc.replication.listen = "0.0.0.0:7292"
listeners = "SASL_SSL://0.0.0.0:9092"
advertised.listeners = "SASL_SSL://$NAME:9092"
http.listen = "0.0.0.0:8092"
http.console.hosts = "$NAME"
schema.registry.listen = "0.0.0.0:8081"

ssl.ca.location = "/etc/ottla/ca.pem"
ssl.certificate.location = "/etc/ottla/broker.pem"
ssl.key.location = "/etc/ottla/broker-key.pem"
authorizer.enable = true
super.users = "User:CN=client"
EOF

sudo systemctl enable --now ottla
"""

USERS = """
export OTTLA_CERTS=certs OTTLA_BOOTSTRAP=a.example:7092,b.example:7092,c.example:7092
for server in a.example b.example c.example; do
  ssh $server 'until ottla health; do sleep 1; done'
done
ottla cluster status

ottla topic create orders --partitions 6
ottla user add shop
ottla user add billing
ottla acl add shop write --topic orders
ottla acl add billing read --topic orders
ottla acl add billing read --group billing
"""

CONNECT = """
export OTTLA_SSL_CA_LOCATION=certs/ca.pem OTTLA_BOOTSTRAP=a.example:7092,b.example:7092,c.example:7092
echo '3 apples' | OTTLA_PASSWORD=$SHOP_PASSWORD ottla --user shop produce orders
OTTLA_PASSWORD=$BILLING_PASSWORD ottla --user billing consume orders --group billing --from-beginning --max 1
"""

LIBRDKAFKA = """
bootstrap.servers=a.example:9092,b.example:9092,c.example:9092
security.protocol=SASL_SSL
ssl.ca.location=certs/ca.pem
sasl.mechanism=SCRAM-SHA-256
sasl.username=shop
sasl.password=...
"""

RESTART = """
for server in a.example b.example c.example; do
  ssh $server 'sudo systemctl restart ottla && until ottla health --synced; do sleep 1; done' || break
done
"""

MORE_CERTIFICATES = """
ottla certs create --out certs --brokers 18 --host a.example --host b.example --host c.example
scp certs/broker-{3,6,9,12,15}{,-key}.pem a.example:
scp certs/broker-{4,7,10,13,16}{,-key}.pem b.example:
scp certs/broker-{5,8,11,14,17}{,-key}.pem c.example:
"""

MORE_BROKERS = r"""
for N in $(seq $MORE); do
  NODE=$((ID + 3 * N))
  sudo install -m 644 broker-$NODE.pem /etc/ottla/
  sudo install -m 640 -g ottla broker-$NODE-key.pem /etc/ottla/
  rm broker-$NODE-key.pem
  sed -e "s/^node.id = .*/node.id = $NODE/; s|/var/lib/ottla|&-$NODE|; s|/etc/ottla/broker|&-$NODE|" \
      -e '/^controller.quorum.voters/ { s/voters/bootstrap.servers/; s/[0-9]*@//g; b; }' \
      -e "s/:7092/:$((7092 + N))/; s/:7292/:$((7292 + N))/; s/:9092/:$((9092 + N))/" \
      -e "s/:8092/:$((8092 + N))/; s/:8081/:$((8081 + N))/" \
      /etc/ottla/ottla.toml | sudo tee /etc/ottla/ottla-$NODE.toml > /dev/null
  sudo systemctl enable --now ottla@$NODE
  until ottla health --config /etc/ottla/ottla-$NODE.toml; do sleep 1; done
done
"""

REBALANCE = """
ottla cluster rebalance --yes
"""

BACKUPS = """
sudo install -m 600 /dev/null /etc/ottla/backup.env
sudo tee /etc/ottla/backup.env > /dev/null <<EOF
BACKUP_LOCATION=$LOCATION
AWS_ACCESS_KEY_ID=$AWS_ACCESS_KEY_ID
AWS_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY
OTTLA_BOOTSTRAP=a.example:7092,b.example:7092,c.example:7092
OTTLA_CERTS=/etc/ottla/backup
EOF
sudo install -m 644 systemd/ottla-backup.service /etc/systemd/system/
sudo systemctl enable --now ottla-backup
"""
