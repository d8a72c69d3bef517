# Sends each line of a log file to a topic, and loses none: see docs/shippers.md.
# Start the Collector with --feature-gates=stanza.synchronousLogEmitter
extensions:
  file_storage: {directory: /var/lib/otelcol-contrib, create_directory: true, fsync: true}

receivers:
  file_log:
    include: [/var/log/nginx/access.log]
    start_at: beginning
    storage: file_storage
    operators:
      - {type: json_parser, parse_to: body, parse_ints: true, on_error: send_quiet}

exporters:
  kafka:
    brokers: ["127.0.0.1:9092", "127.0.0.1:9093", "127.0.0.1:9094"]
    logs: {topic: "requests", encoding: raw}
    producer: {required_acks: -1, compression: zstd}
    retry_on_failure: {max_elapsed_time: 0s, initial_interval: 1s}
    sending_queue: {storage: file_storage, queue_size: 1000000, block_on_overflow: true}

service:
  extensions: [file_storage]
  pipelines:
    logs: {receivers: [file_log], exporters: [kafka]}
