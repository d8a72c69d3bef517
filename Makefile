# The two commands a newcomer needs are `make up` and `make test`; both set up what they need.
PY := .venv/bin/python
READY := .venv/.ready
CLUSTER := .venv/.cluster
STREAMS := .venv-streams/.ready
WAREHOUSE := .venv-warehouse/.ready
DJANGO := .venv-django/.ready
SERVERS := .venv/.servers
BENCH := .venv/.bench
FRAMEWORKS := .venv/.frameworks
COMPARISON := .venv/.comparison
EVENTSOURCING := .venv/.eventsourcing
MUTANTS := .venv/.mutants
SITE := .venv/.site

COMPILED_MODULES := $(shell sed -n 's/^    "\(ottla\..*\)",$$/\1/p' ottla/common/compiled/__init__.py)
INSTALLED_FROM := pyproject.toml setup.py constraints.txt scripts/setup $(addsuffix .py,$(subst .,/,$(COMPILED_MODULES)))

# A skipped test is reported as "not run", with exit status 77.
PYTEST := $(PY) -m pytest -q --no-skips
# If pytest found its plugins itself, it would rewrite the assertions in all of ottla, which is one.
PLUGINS := --disable-plugin-autoload -p asyncio -p timeout -p xdist -p hypothesispytest -p ottla.testing.plugin
# These have targets of their own.
APART := eventsourcing streams $(addprefix checks/,browser buckets comparison containers deploy migration monitoring proxies servers tidy)
IN_TESTS := $(APART:%=--ignore=tests/%) tests
# For compat.system_packages. A target installs or looks for all that it needs, because .ci/full runs it alone.
JAVA := javac mvn

# Tests start hundreds of processes. Where images set this, each would compile the package anew.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help setup up demo demo-cdc demo-logs demo-orders demo-jobs demo-activity demo-warehouse test check fmt lint types layers proto \
	proto-check integration faults simulate chaos containers package bench bench-peers compat streams upgrade browser monitoring clean \
	smoke slow fuzz workflows tidy

help:                ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | expand -t 14

$(READY): $(INSTALLED_FROM)
	@scripts/setup

$(CLUSTER): $(INSTALLED_FROM)
	@scripts/setup cluster

$(STREAMS): $(READY) scripts/setup-streams
	@scripts/setup-streams

$(WAREHOUSE): $(READY) scripts/setup-warehouse examples/warehouse/requirements.txt
	@scripts/setup-warehouse

$(DJANGO): $(READY) scripts/setup-django
	@scripts/setup-django

$(SERVERS): $(READY) scripts/setup-servers
	@scripts/setup-servers

$(BENCH): $(READY)
	@$(PY) -P compat/verdict.py $(PY) -m pip install -q --disable-pip-version-check -c constraints.txt -e '.[bench]' && touch $@

$(SITE): $(READY)
	@$(PY) -P compat/verdict.py $(PY) -m pip install -q --disable-pip-version-check -c constraints.txt -e '.[site]' && touch $@

$(FRAMEWORKS): $(READY)
	@$(PY) -P compat/verdict.py $(PY) -m pip install -q --disable-pip-version-check -c constraints.txt -e '.[frameworks]' && touch $@

# The library's test cases import its cipher.
$(EVENTSOURCING): $(READY)
	@$(PY) -P compat/verdict.py $(PY) -m pip install -q --disable-pip-version-check -c constraints.txt -e '.[eventsourcing]' 'eventsourcing[crypto]' && touch $@

$(COMPARISON): $(READY) scripts/setup-celery
	@scripts/setup-celery

$(MUTANTS): $(READY)
	@$(PY) -m pip install -q --disable-pip-version-check -c constraints.txt -e '.[mutants]' && touch $@

setup: $(READY)      ## make .venv with the project and its tools

up: $(CLUSTER)       ## run three brokers on this machine, until Ctrl-C
	@.venv/bin/ottla up

demo: $(READY)       ## stream INPUT=FILE through three brokers, kill a leader, check all
	@$(PY) examples/drills/leader/demo.py $(if $(INPUT),--input "$(INPUT)")

demo-cdc: $(READY)   ## a table of PostgreSQL in a topic; the worker and a broker are killed; QUICK=1
	@$(PY) examples/drills/cdc/demo.py $(if $(QUICK),--quick)

demo-logs: $(STREAMS) ## a web server's log in a search engine, alerts; a broker and the indexer are killed; QUICK=1
	@.venv-streams/bin/python examples/drills/logs/demo.py $(if $(QUICK),--quick)

demo-orders: $(READY) ## an event-sourced shop that never oversells; writers, a broker and a read model are killed
	@$(PY) examples/drills/orders/demo.py

demo-jobs: $(READY)  ## 10,000 jobs that fail, wait or kill their worker; workers and a broker are killed
	@$(PY) examples/drills/jobs/demo.py

.PHONY: demo-archive
demo-archive: $(READY) ## an archive and backups in a bucket; a broker, the store and the cluster are killed; needs micromamba
	@scripts/setup-buckets
	@$(PY) examples/drills/archive/demo.py

demo-activity: $(STREAMS) ## page views counted by two instances, one is killed; draws a picture; QUICK=1
	@.venv-streams/bin/python examples/drills/activity/demo.py $(if $(QUICK),--quick)

demo-warehouse: $(WAREHOUSE) ## page views in an Iceberg table every hour; the writer is killed; QUICK=1
	@.venv-warehouse/bin/python examples/drills/warehouse/demo.py $(if $(QUICK),--quick)

test: $(READY)       ## the test suite, real processes included; under three minutes on two cores
	@$(PY) -m pytest $(PLUGINS) -q -rfEs -n 4 --shards $(if $(NO_SKIPS),--no-skips) $(IN_TESTS) \
	  --slowest 20 -m "not (extended or slow or smoke or faults or upgrade)"

.PHONY: extended
extended: $(READY)   ## the further cases that `make test` has no time for; three minutes on two cores
	@$(PYTEST) $(PLUGINS) -n 4 --shards --slowest 20 -m "extended and not (slow or faults)" $(IN_TESTS)

smoke: $(READY)      ## one test with real processes and faults per guarantee, and quick tests of the integrations
	@$(PYTEST) $(PLUGINS) -n 2 --dist worksteal --slowest 5 -m smoke $$(grep -rl --include='test_*.py' mark.smoke tests | sort)

slow: $(FRAMEWORKS)  ## tests that take long, or need more than Python packages
	@$(PY) -m compat.system_packages curl jq faketime cc=gcc node pg_ctlcluster=postgresql pgbouncer $(JAVA) || [ $$? = 77 ]
	@scripts/setup-compat kcat || [ $$? = 77 ]
	@scripts/setup-schemathesis || [ $$? = 77 ]
	@$(PYTEST) -n 3 --dist loadscope --hypothesis-profile thorough $(IN_TESTS) \
	  -m "(slow or hypothesis) and not (faults or upgrade)"

faults: $(READY)     ## brokers that are killed, hung, cut off, filled up, flooded, lose power or have wrong clocks; run it as root
	@$(PY) -m compat.system_packages mkfs.ext4=e2fsprogs mkfs.xfs=xfsprogs mkfs.btrfs=btrfs-progs losetup=mount faketime tc=iproute2 $(JAVA) || [ $$? = 77 ]
	@$(PYTEST) --slowest 20 -m "faults and not upgrade" $(IN_TESTS)

containers: $(READY) ## docker-compose.yml as it is, plain and with TLS, and a broker in 512 MiB; needs a container engine
	@$(PY) -m compat.system_packages curl jq npm go $(JAVA) || [ $$? = 77 ]
	@$(PYTEST) tests/checks/containers

.PHONY: proxies
proxies: $(READY)    ## the gRPC examples behind nginx and HAProxy, while brokers are killed, paused and restarted; needs Go, Java and Node
	@$(PY) -m compat.system_packages nginx haproxy npm go $(JAVA) || [ $$? = 77 ]
	@$(PYTEST) tests/checks/proxies

.PHONY: deploy
deploy: $(READY)     ## the Helm chart in a real API server, and docs/servers.md over SSH under systemd; needs root, Debian and micromamba; ONLY=test_chart
	@$(PY) -m compat.system_packages $(JAVA) || [ $$? = 77 ]
	@scripts/setup-deploy || [ $$? = 77 ]
	@$(PYTEST) --slowest 10 tests/checks/deploy -k "$(ONLY)"

.PHONY: migration
migration: $(READY)  ## docs/migration.md from Apache Kafka 4 and 3, under load and with kills; needs Java and Maven; ONLY=kafka-4
	@$(PYTEST) tests/checks/migration -k "$(ONLY)"

.PHONY: buckets seaweedfs
buckets: $(READY)    ## backups and the archive in SeaweedFS and Azurite; needs micromamba and npm
	@scripts/setup-buckets azurite || [ $$? = 77 ]
	@$(PYTEST) tests/checks/buckets

seaweedfs: $(READY)  ## an S3 store on loopback to try buckets with, until Ctrl-C; needs micromamba
	@scripts/setup-buckets
	@$(PY) -m compat.object_stores

fuzz: $(READY)       ## damaged frames for Kafka's protocol, and damaged batches for the compiled modules under sanitizers; DURATION_S=15
	@$(PY) -m compat.system_packages gcc || [ $$? = 77 ]
	@$(PY) -m tests.common.wire.fuzz --seconds 15
	@$(PY) -m tests.common.compiled.fuzz --seconds $(or $(DURATION_S),15)

.PHONY: journeys
journeys: $(STREAMS) ## generated tables by each way in and out; needs PostgreSQL, Java and Maven; SEED=1 TABLES=100 ONLY=NUMBER BASE=DIRECTORY
	@$(PY) -m compat.system_packages $(JAVA) || [ $$? = 77 ]
	@PYTHONSAFEPATH=1 PYTHONPATH="$(abspath $(or $(BASE),.)):$(CURDIR)" $(PY) -m tests.checks.journeys \
	  $(if $(SEED),--seed $(SEED)) $(if $(TABLES),--tables $(TABLES)) $(if $(ONLY),--only $(ONLY))

.PHONY: table-migrations
table-migrations: $(READY) ## topics and a warehouse follow generated migrations through kills; needs PostgreSQL, Java and Maven; SEED=1 QUICK=1 PLANT=1
	@$(PY) -m compat.system_packages $(JAVA) || [ $$? = 77 ]
	@$(PY) -m tests.checks.table_migrations $(if $(SEED),--seed $(SEED)) $(if $(QUICK),--rounds 4) $(if $(PLANT),--plant)

.PHONY: loads
loads: $(READY)      ## generated records of every format equal their rows, directly and through PgBouncer; needs Debian; SEEDS=20
	@$(PY) -m compat.system_packages pg_ctlcluster=postgresql pgbouncer || [ $$? = 77 ]
	@LOADS_SEEDS=$(or $(SEEDS),20) $(PYTEST) -n 2 -m slow tests/tools/loading/test_generated.py

.PHONY: company
company: $(STREAMS)  ## a company's history with all features, kills, restores and erasures; needs PostgreSQL, Java and Maven; SEEDS=1-20 WITHOUT='warehouse visits'
	@$(PY) -m compat.system_packages $(JAVA) || [ $$? = 77 ]
	@$(PY) -m tests.checks.company $(if $(SEEDS),--seeds $(SEEDS)) $(if $(WITHOUT),--without $(WITHOUT))

.PHONY: queries
queries: $(READY)    ## generated SQL, with and without --typed, beside DuckDB on the source; SEED=1 COUNT=2000 ONLY=NUMBER BASE=DIRECTORY
	@$(PY) -m tests.checks.queries $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
	  $(if $(ONLY),--only $(ONLY)) $(if $(BASE),--base "$(BASE)")

.PHONY: values
values: $(READY)     ## generated classes, schemas and values, judged by other libraries and by releases; EXAMPLES=10000 SEED=1
	@OTTLA_VALUE_EXAMPLES=$(or $(EXAMPLES),10000) OTTLA_VALUE_SEED=$(or $(SEED),1) $(PYTEST) -n 2 --timeout 0 -k generated tests/common/schemas/values

workflows:           ## check .github/workflows with actionlint
	@scripts/check-workflows

package: $(READY) $(if $(ON),,versions) ## install it as users do, with each extra, and use it; ON=3.15 takes that Python from conda-forge
	@scripts/try_package $(ON)

.PHONY: versions
versions: $(READY)   ## use each extra with its oldest versions, and resolve beside common libraries; ONLY='core tables beside'
	@scripts/try_versions $(ONLY)

# mypy and the tidiness tests take longest and use one core each, so they start first.
check: $(READY)      ## what a change must pass besides the tests
	@$(MAKE) --no-print-directory -j 2 $(if $(filter output-sync,$(.FEATURES)),--output-sync) \
	  types tidy lint layers proto-check

fmt: $(READY)        ## format the code
	@$(PY) -m ruff format . && $(PY) -m ruff check --fix -q .

lint: $(READY)       ## ruff, rules and format
	@$(PY) -m ruff check -q . && $(PY) -m ruff format -q --check .

types: $(READY)      ## mypy --strict on the source
	@$(PY) -m mypy

layers: $(READY)     ## who may import whom
	@.venv/bin/lint-imports --no-logo

tidy: $(READY)       ## sizes of files and functions, units in names, unused modules
	@$(PYTEST) tests/checks/tidy

proto: $(READY)      ## generate ottla/v1 from proto/, ottla/common/wire/messages from Kafka's schema, and the blocking Admin
	@$(PY) scripts/generate_protos.py
	@$(PY) scripts/generate_messages.py
	@$(PY) scripts/generate_blocking_admin.py

proto-check: $(READY) ## fail if generated code is stale, or a .proto file breaks a rule
	@$(PY) scripts/lint_protos.py
	@$(PY) scripts/generate_protos.py --check
	@$(PY) scripts/generate_messages.py --check
	@$(PY) scripts/generate_blocking_admin.py --check

integration: $(READY) ## only the tests that start broker processes
	@$(PYTEST) -m "integration and not upgrade" $(IN_TESTS)

streams: $(STREAMS)  ## ottla.streams, in an environment of its own
	@$(PY) -m compat.system_packages pg_ctlcluster=postgresql pgbouncer $(JAVA) || [ $$? = 77 ]
	@.venv-streams/bin/python -m pytest -q --no-skips tests/streams

.PHONY: setup-streams smoke-streams
setup-streams: $(STREAMS) ## make .venv-streams with Quix Streams

smoke-streams: $(STREAMS) ## the quick tests of ottla.streams
	@.venv-streams/bin/python -m pytest -q --no-skips -m 'not slow' $(patsubst %,tests/streams/test_%.py,generated join_keys lineage connection digits windows)

.PHONY: django
django: $(DJANGO)    ## ottla.django with Django 5.2 and django-tasks; `make slow` tests it with the latest Django
	@.venv-django/bin/python -m pytest -q --no-skips tests/django/test_django.py

.PHONY: eventsourcing
eventsourcing: $(EVENTSOURCING) ## ottla.eventsourcing, with the test cases of that library
	@$(PYTEST) tests/eventsourcing

.PHONY: servers
servers: $(SERVERS)  ## sending under gunicorn, uWSGI, uvicorn and fork while brokers fail; ONLY='gevent and plain' BASE=DIRECTORY
	@BASE="$(BASE)" $(PYTEST) tests/checks/servers -k "$(ONLY)"

.PHONY: celery
celery: $(COMPARISON) ## the same Celery scenarios on Redis and on three brokers, and Flower in Chromium; needs Debian
	@scripts/setup-browser
	@$(PYTEST) -n 4 --dist loadgroup tests/checks/comparison

.PHONY: celery-suite
celery-suite: $(COMPARISON) ## Celery's own integration tests, with Ottla as broker and result backend; ONLY=test_chord
	@$(PY) -m tests.checks.comparison.celery_suite -k "$(ONLY)"

.PHONY: task-results
task-results: $(COMPARISON) $(FRAMEWORKS) ## generated workflows of Celery and tasks of Django must end with true results; SEED=1 COUNT=200 ONLY='c17 d3' RUNS='redis calm faults' BASE=DIRECTORY
	@PYTHONSAFEPATH=1 PYTHONPATH="$(abspath $(or $(BASE),.)):$(CURDIR)" $(PY) -m tests.checks.task_results \
	  $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--workflows $(COUNT)) $(if $(ONLY),--only $(ONLY)) $(if $(RUNS),--runs $(RUNS))

upgrade: $(STREAMS)  ## the stored data of every release; rolling upgrades and programs of the latest one; ONLY=0.3.0 or ONLY=rolling
	@$(PYTEST) -n 2 --dist loadgroup --slowest 20 -m upgrade tests/checks/upgrade -k "$(ONLY)"

browser: $(READY)    ## work with the console in Chromium, which it installs on Debian; CHROMIUM=PATH
	@scripts/setup-browser
	@$(PYTEST) tests/checks/browser

.PHONY: site
site: $(SITE)        ## the manual as a searchable site in build/site, with references for Python and the commands
	@$(PY) -m sphinx --quiet --fail-on-warning --fresh-env --conf-dir docs/site --doctree-dir build/doctrees . build/site

monitoring: $(READY) ## alerts and dashboard, with a real Prometheus
	@$(PY) -m compat.system_packages faketime || [ $$? = 77 ]
	@$(PYTEST) tests/checks/monitoring

simulate: $(READY)   ## whole clusters in simulated time; SEEDS=1-200 PROFILE=usual FAULT=list VERBOSE=1 JOBS=2
	@$(PY) -m simulation --seeds $(or $(SEEDS),1-200) $(if $(PROFILE),--profile $(PROFILE)) \
	  $(if $(FAULT),--fault $(FAULT)) $(if $(VERBOSE),--verbose) $(if $(JOBS),--jobs $(JOBS))

chaos: $(READY)      ## hurt three brokers under plain and transactional load, in containers where an engine runs; ROUNDS=12
	@$(PY) -m tests.checks.chaos --rounds $(or $(ROUNDS),12) $(if $(SEED),--seed $(SEED)) $(if $(ON),--on $(ON))

.PHONY: soak
soak: $(BENCH)       ## all features on three secured brokers; memory, descriptors, threads and disk must level off; MINUTES=120 QUICK=1
	@$(PY) -m compat.system_packages faketime || [ $$? = 77 ]
	@$(PY) -m tests.checks.soak $(if $(MINUTES),--minutes $(MINUTES)) $(if $(QUICK),--quick)

.PHONY: visitors
visitors: $(READY)   ## one broker's memory must level off while clients, users and topics come and go; takes an hour
	@$(PY) -m tests.checks.soak.visitors

.PHONY: linearizability
linearizability: $(READY) ## histories of keys on three brokers under faults, judged by Porcupine; needs Go; HISTORIES=10 SEED=1 FAULT=ignored-tail
	@$(PY) -m tests.checks.chaos.keys $(if $(HISTORIES),--histories $(HISTORIES)) $(if $(SEED),--seed $(SEED)) $(if $(FAULT),--fault $(FAULT))

.PHONY: mutants
mutants: $(MUTANTS)  ## do the tests notice small mistakes? SEED=1 COUNT=100 PACKAGES=access[,..] ONLY=MUTANT[,..]
	@$(PY) -m pytest -q tests/checks/mutants/checks.py
	@$(PY) -m tests.checks.mutants $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
	  $(if $(PACKAGES),--packages $(PACKAGES)) $(if $(ONLY),--only $(ONLY))

bench: $(READY)      ## append, fetch and end-to-end figures, with the machine's limits beside them
	@$(PY) -m benchmarks.run

SHARING = $(if $(NEIGHBOURS),--neighbours $(NEIGHBOURS)) $(if $(SHAPES),--shapes $(SHAPES)) $(if $(PROBES),--probes $(PROBES)) \
  $(if $(DURATION),--duration $(DURATION)) $(if $(CROWD),--crowd $(CROWD)) $(if $(LOGS),--logs "$(LOGS)") \
  $(if $(FAULTS),--faults $(FAULTS)) $(if $(CLIENTS),--clients $(CLIENTS)) $(if $(BROKERS),--brokers $(BROKERS)) $(if $(TLS),--tls)

bench-peers: $(BENCH) ## beside Apache Kafka and NATS JetStream; ONLY=ordinary,secured,curve,wide,queues,neighbours,overload,degraded,distance,bulk ROUNDS=3 SYSTEMS=ottla,kafka QUICK=1
	@$(PY) -m benchmarks.peers $(SHARING) $(if $(ONLY),--only $(ONLY)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
	  $(if $(SYSTEMS),--systems $(SYSTEMS)) $(if $(WARM),--warm $(WARM)) $(if $(SCALE),--scale $(SCALE)) \
	  $(if $(QUICK),--quick)

.PHONY: bench-interfaces
bench-interfaces: $(BENCH) $(STREAMS) ## each feature through each interface, beside 0.8.0, Kafka and etcd; ONLY=goals PEERS=base SECURITY=plain ROUNDS=3 SCALE=1 BASE=COMMIT DOCS=1
	@$(PY) -m benchmarks.interfaces $(if $(ONLY),--only $(ONLY)) $(if $(PEERS),--peers $(PEERS)) $(if $(SECURITY),--security $(SECURITY)) \
	  $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SCALE),--scale $(SCALE)) $(if $(WARM),--warm $(WARM)) \
	  $(if $(BASE),--base "$(BASE)") $(if $(DOCS),--docs)

.PHONY: bench-manual
bench-manual: $(BENCH) ## bench-peers for the manual and the README, in resumable pieces of at most 25 minutes; PIECES=1 ONLY=writes DOCS=1
	@$(PY) -m benchmarks.manual $(if $(ONLY),--only $(ONLY)) $(if $(PIECES),--pieces $(PIECES)) $(if $(DOCS),--docs)

.PHONY: bench-celery
bench-celery: $(BENCH) $(FRAMEWORKS) ## Celery's and Django's tasks beside Redis and 0.4.0; ONLY=sending|running BASE=COMMIT ROUNDS=3 SCALE=1
	@$(PY) -m benchmarks.celery_brokers $(if $(ONLY),--only $(ONLY)) $(if $(BASE),--base "$(BASE)") \
	  $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SCALE),--scale $(SCALE))

.PHONY: bench-keys
bench-keys: $(BENCH) ## reads by key and conditional appends beside etcd and NATS; ONLY=latency,rate,size,failover SYSTEMS=ottla,etcd,nats TENFOLD=ottla ROUNDS=3 SCALE=1 DOCS=1
	@$(PY) -m benchmarks.keys $(if $(ONLY),--only $(ONLY)) $(if $(SYSTEMS),--systems $(SYSTEMS)) $(if $(TENFOLD),--tenfold $(TENFOLD)) \
	  $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SCALE),--scale $(SCALE)) $(if $(DOCS),--docs)

.PHONY: bench-tables
bench-tables: $(READY) ## topics to Arrow, pandas and SQL, beside confluent-kafka; ONLY=rates,formats,memory ROUNDS=3 SCALE=1
	@$(PY) -m benchmarks.tables $(if $(ONLY),--only $(ONLY)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SCALE),--scale $(SCALE))

.PHONY: bench-mirror
bench-mirror: $(READY) ## ottla mirror beside MirrorMaker 2, from Apache Kafka, near and far; needs root, Java and Maven; SCALE=1
	@$(PY) -m benchmarks.mirror $(if $(SCALE),--scale $(SCALE))

.PHONY: bench-erasure
bench-erasure: $(READY) ## erases one key from a half-archived topic, beside a writer; GB=10
	@$(PY) -m benchmarks.erasure $(if $(GB),--gb $(GB))

.PHONY: bench-compare
bench-compare: $(BENCH) ## two versions in turns; BASE=COMMIT|DIRECTORY NEW=. ONLY=waiting,lone ROUNDS=3 BASE_PYTHON= NEW_PYTHON=
	@$(PY) -m benchmarks.compare $(SHARING) --base "$(or $(BASE),HEAD)" $(if $(NEW),--new "$(NEW)") $(if $(ONLY),--only $(ONLY)) \
	  $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SCALE),--scale $(SCALE)) \
	  $(if $(BASE_PYTHON),--base-python "$(BASE_PYTHON)") $(if $(NEW_PYTHON),--new-python "$(NEW_PYTHON)")

compat: $(READY)     ## other people's clients and tests; ONLY=SUITE[,..] WITHOUT=SUITE[,..] CASE=X QUICK=1 RECORD=1 DOCS=1 TARGET=kafka
	@$(PY) -m compat $(if $(ONLY),--only $(ONLY)) $(if $(CASE),--case $(CASE)) $(if $(QUICK),--quick) \
	  $(if $(RECORD),--record) $(if $(DOCS),--update-docs) $(if $(TARGET),--target $(TARGET)) \
	  $(if $(JOBS),--jobs $(JOBS)) $(if $(WITHOUT),--without $(WITHOUT))

clean:               ## remove what was made
	@rm -rf .venv .venv-streams .venv-warehouse .venv-django .mypy_cache .ruff_cache .pytest_cache .hypothesis .mutants .releases build *.egg-info
