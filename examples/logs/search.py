"""Index a web server's log in OpenSearch, from the topic that the shipper writes to.

python examples/logs/search.py http://127.0.0.1:9200
"""

import sys

from ottla.streams import Application
from ottla.streams.search import OpenSearchSink

app = Application(consumer_group="search")
requests = app.dataframe(app.topic("requests", value_deserializer="json"))
# The web server gives each request an id, so a line that is shipped twice is one document.
requests.sink(OpenSearchSink(sys.argv[1], "requests", document_id=lambda request: request["id"]))

if __name__ == "__main__":
    app.run()
