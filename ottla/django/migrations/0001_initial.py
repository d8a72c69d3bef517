"""Creates the table ``ottla_outbox``."""

from django.db import migrations, models


class Migration(migrations.Migration):
    """See above."""

    initial = True
    operations = (
        migrations.CreateModel(
            name="OutboxTask",
            fields=[
                ("id", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("backend", models.CharField(max_length=255)),
                ("queue_name", models.CharField(max_length=255)),
                ("value", models.BinaryField(null=True)),
                ("due_ms", models.BigIntegerField(db_index=True)),
                ("sent_copies", models.IntegerField(default=0)),
                ("started_copy", models.IntegerField(default=0)),
                ("error", models.TextField(default="")),
            ],
            options={"db_table": "ottla_outbox", "default_permissions": ()},
        ),
    )
