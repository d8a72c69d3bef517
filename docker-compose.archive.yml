# An archive in a bucket (docs/archive.md) for the brokers of docker-compose.yml. The keys come from your shell:
#
#   export OTTLA_ARCHIVE_LOCATION=s3://acme-archive/shop AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...
#   docker-compose -f docker-compose.yml -f docker-compose.archive.yml up --build
#   ottla topic create web --config remote.storage.enable=true --config local.retention.ms=3600000

x-archive: &archive
  environment:
    OTTLA_ARCHIVE_LOCATION: ${OTTLA_ARCHIVE_LOCATION:?set it to the URL of a bucket}
    AWS_ACCESS_KEY_ID:
    AWS_SECRET_ACCESS_KEY:
    AWS_SESSION_TOKEN:
    AWS_REGION:
    GOOGLE_SERVICE_ACCOUNT_KEY:
    AZURE_STORAGE_ACCOUNT_NAME:
    AZURE_STORAGE_ACCOUNT_KEY:

services:
  broker-0: *archive
  broker-1: *archive
  broker-2: *archive
