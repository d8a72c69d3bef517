"""Call a webhook for each request that a web server could not answer.

python examples/logs/alerts.py https://chat.example/hooks/...
"""

import sys

from ottla.streams import Application
from ottla.streams.webhook import WebhookSink

app = Application(consumer_group="alerts")
requests = app.dataframe(app.topic("requests", value_deserializer="json"))
errors = requests[requests["status"] >= 500]  # noqa: PLR2004
alerts = errors.apply(lambda error: {"text": f"{error['status']} for {error['path']}", **error})
alerts.sink(WebhookSink(sys.argv[1]))

if __name__ == "__main__":
    app.run()
