"""The Django settings of service.py."""

import os

INSTALLED_APPS = ["django_kafka"]
# The driver takes the address and the login from the usual variables of PostgreSQL.
DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]},
}
DJANGO_KAFKA = {"GLOBAL_CONFIG": {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}}
