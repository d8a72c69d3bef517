# One broker. Settings are environment variables (docs/configuration.md), e.g. OTTLA_NODE_ID=1;
# docker-compose.yml runs three. It starts only with access control, or with OTTLA_ALLOW_OPEN_LISTENERS=true.

FROM python:3.14-slim-trixie AS build
WORKDIR /build
# The compiler is for the loops over records, and stays in this stage.
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev \
 && python -m venv --without-pip /opt/ottla
# What it depends on changes less often than it does itself: a layer of its own.
COPY pyproject.toml constraints.txt ./
RUN python -c "import tomllib; project = tomllib.load(open('pyproject.toml', 'rb'))['project']; print(*project['dependencies'], *(each for extra in ('buckets', 'schemas', 'tables') for each in project['optional-dependencies'][extra] if not each.startswith('ottla[')), sep='\n')" > requirements.txt \
 && pip --python /opt/ottla/bin/python install --no-cache-dir --no-compile -c constraints.txt -r requirements.txt
COPY README.md LICENSE setup.py ./
COPY ottla ottla
# More extras, separated by commas: --build-arg EXTRAS=tracing.
ARG EXTRAS=
RUN pip --python /opt/ottla/bin/python install --no-cache-dir --no-compile -c constraints.txt ".${EXTRAS:+[$EXTRAS]}" \
 && /opt/ottla/bin/ottla --version | grep '(compiled)' \
 && /opt/ottla/bin/python -m compileall -q -j 0 /opt/ottla/lib

FROM python:3.14-slim-trixie
# More Debian packages, as in docker-compose.connect.yml. Java's need the folder for manual pages.
ARG PACKAGES=
RUN [ -z "$PACKAGES" ] || { mkdir -p /usr/share/man/man1 && apt-get update \
 && apt-get install -y --no-install-recommends $PACKAGES && rm -rf /var/lib/apt/lists/*; }
RUN groupadd --system --gid 10001 ottla \
 && useradd --system --uid 10001 --gid ottla --home-dir /var/lib/ottla --shell /usr/sbin/nologin ottla \
 && install -d -o ottla -g ottla -m 0750 /var/lib/ottla
COPY --from=build /opt/ottla /opt/ottla
COPY scripts/container-entrypoint /usr/local/bin/
ENV PATH=/opt/ottla/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    OTTLA_LOG_DIR=/var/lib/ottla \
    OTTLA_LISTEN_HOST=0.0.0.0 \
    OTTLA_ALLOW_OPEN_LISTENERS=false
VOLUME /var/lib/ottla
EXPOSE 7092 8081 8092 9092
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s --retries=3 \
  CMD ["ottla", "health", "--of-process", "1"]
ENTRYPOINT ["container-entrypoint"]
CMD ["broker"]
