"""Count page views per minute and country, by joining a stream of views with data about users.

python examples/activity/views.py      # start several instances, and they share the work
"""

from datetime import timedelta

from ottla.streams import Application

app = Application(consumer_group="activity", loglevel="WARNING")
users = app.dataframe(app.topic("users"))  # key: the user, value: {"country": "FR"}
views = app.dataframe(app.topic("views"))  # key: the user, value: {"page": "/home"}

# Each view gets the fields that its user had at that time.
views = views.join_table(users)

minutes = views.group_by("country").tumbling_window(timedelta(minutes=1))

# Each change of a count is a record. The last one for a key and a "start" has the total.
counts = minutes.count().current()
counts.to_topic(app.topic("views-per-minute", key_serializer="str"))

if __name__ == "__main__":
    app.run()
