"""Creates the outbox's table."""

from __future__ import annotations

from django.db import migrations, models


class Migration(migrations.Migration):  # type: ignore[misc]
    initial = True

    operations = [
        migrations.CreateModel(
            name="OutboxJob",
            fields=[
                ("id", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("workspace", models.CharField(max_length=200)),
                ("job", models.TextField()),
                ("due_at", models.BigIntegerField(db_index=True)),
                ("sent_at", models.BigIntegerField(null=True)),
                ("attempts", models.IntegerField(default=0)),
                ("error", models.TextField(blank=True, default="")),
            ],
            options={"db_table": "coflux_outbox", "default_permissions": ()},
        ),
    ]
