"""The login of a program of the matrix. See ../matrix/programs/protocol.ts."""

import ssl
from os import environ


def librdkafka_login():
    return {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": environ["EASTGUARD_CLIENT_TLS_CA_FILE"],
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": environ["EASTGUARD_USER"],
        "sasl.password": environ["EASTGUARD_PASSWORD"],
    }


def python_login():
    """For kafka-python and aiokafka."""
    return {
        "security_protocol": "SASL_SSL",
        "ssl_context": ssl.create_default_context(cafile=environ["EASTGUARD_CLIENT_TLS_CA_FILE"]),
        "sasl_mechanism": "SCRAM-SHA-256",
        "sasl_plain_username": environ["EASTGUARD_USER"],
        "sasl_plain_password": environ["EASTGUARD_PASSWORD"],
    }
