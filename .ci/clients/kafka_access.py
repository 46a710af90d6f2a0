"""Access control at the Kafka port with librdkafka: every way to log in, TLS, ACLs, and the policies of a topic."""

import json
import os
import pathlib
import tempfile
import time
import urllib.request

from confluent_kafka import Consumer, KafkaError, Producer, TopicCollection, TopicPartition
from confluent_kafka.admin import (AclBinding, AclBindingFilter, AclOperation, AdminClient, NewTopic, ScramCredentialInfo, ScramMechanism,
                                   UserScramCredentialDeletion, UserScramCredentialUpsertion)

from access import PORTS, seawall
from kafka_kit import PATIENCE, settings, until
from node import Node, free_port

TLS_PORT = free_port()


def done(futures):
    return [future.result() for future in futures.values()]


def send(login, topic="open", **record):
    """Returns the code of the first error, or the stored message."""
    events = []
    producer = Producer({**login, "linger.ms": 0, "error_cb": lambda error: events.append(error.code())})
    producer.produce(topic, **{"value": "v", **record}, on_delivery=lambda error, message: events.append(error.code() if error else message))
    return until(lambda: producer.poll(0.05) and events, lambda: f"no answer about {topic}", pause=0)[0]


def stores(login, topic="open", **record):
    result = send(login, topic, **record)
    assert not isinstance(result, int), KafkaError(result)
    return result


class Secured:
    def __init__(self, node):
        self.node, self.folder = node, f"{node.folder}/security"
        self.admin_token = pathlib.Path(self.folder, "admin.token").read_text().strip()
        self.superuser = self.sasl("PLAIN", "token", self.admin_token)
        self.admin = AdminClient(self.superuser)

    def token(self, role, expires="1h"):
        return seawall(self.folder, "tokens", "create", "--key", f"{self.folder}/token.key", "--role", role, "--expires", expires).strip()

    def tls(self, protocol="SASL_SSL", **more):
        return settings(f"localhost:{TLS_PORT}", security_protocol=protocol, ssl_ca_location=f"{self.folder}/authority.pem",
                        broker_address_family="v4", **more)

    def sasl(self, mechanism, name, password):
        return self.tls(sasl_mechanism=mechanism, sasl_username=name, sasl_password=password)

    def bearer(self, new_token, seconds=3600):
        return {**self.tls(sasl_mechanism="OAUTHBEARER"), "oauth_cb": lambda _: (new_token(), time.time() + seconds)}

    def acl(self, role, operation, kind, name, permission="ALLOW", pattern="LITERAL", host="*"):
        done(self.admin.create_acls([AclBinding(kind, name, pattern, f"User:{role}", host, operation, permission)]))

    def http(self, path, body=None):
        headers = {"Authorization": f"Bearer {self.admin_token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{self.node.admin_url}/admin/v2/{path}", body and json.dumps(body).encode(), headers)
        return urllib.request.urlopen(request).read()


def check_logins(port):
    port.acl("ann", "WRITE", "TOPIC", "open")
    token = port.token("ann")
    seawall(port.folder, "certificates", "client", "--directory", port.folder, "--name", "ann")
    stores(port.tls("SSL", ssl_certificate_location=f"{port.folder}/ann.pem", ssl_key_location=f"{port.folder}/ann.key"))
    stores(port.sasl("PLAIN", "ann", "secret"))
    stores(port.sasl("PLAIN", "any", token) | settings(port.node.kafka_address, security_protocol="SASL_PLAINTEXT"))
    stores(port.bearer(lambda: token))
    for mechanism in ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512:
        done(port.admin.alter_user_scram_credentials([UserScramCredentialUpsertion("ann", ScramCredentialInfo(mechanism, 4096), b"pencil")]))
        stores(port.sasl(mechanism.name.replace("_", "-"), "ann", "pencil"))
    assert len(port.admin.describe_user_scram_credentials().result()["ann"].scram_credential_infos) == 2
    for wrong in port.sasl("PLAIN", "ann", "pencil"), port.sasl("SCRAM-SHA-512", "ann", "secret"), port.bearer(lambda: token[:-4]):
        assert send(wrong) == KafkaError._AUTHENTICATION, wrong

    # A connection does not outlive its password.
    errors = []
    producer = Producer({**port.sasl("SCRAM-SHA-256", "ann", "pencil"), "error_cb": lambda error: errors.append(error.code())})
    producer.produce("open", "before")
    assert producer.flush(PATIENCE) == 0
    done(port.admin.alter_user_scram_credentials([UserScramCredentialDeletion("ann", ScramMechanism.SCRAM_SHA_256)]))
    producer.produce("open", "after")
    until(lambda: producer.poll(0) and KafkaError._AUTHENTICATION in errors, lambda: errors)
    assert len(producer) > 0


def check_renewal(port):
    """A producer goes on beyond the end of its first token."""
    results = []
    producer = Producer(port.bearer(lambda: port.token("ann", "3s"), seconds=1))
    end = time.monotonic() + 3.2
    while time.monotonic() < end:
        producer.produce("open", "v", on_delivery=lambda error, _: results.append(error))
        assert producer.flush(PATIENCE) == 0
        time.sleep(0.1)
    assert set(results) == {None}, results


def first_event(login, topic):
    consumer = Consumer({**login, "group.id": "team", "auto.offset.reset": "earliest", "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.subscribe([topic])
    message = consumer.poll(PATIENCE)
    consumer.close()
    return message.error().code() if message.error() else message.value()


def check_acls(port):
    bob = port.sasl("PLAIN", "bob", port.token("bob"))
    client = AdminClient(bob)
    assert not client.list_topics(timeout=PATIENCE).topics
    port.acl("bob", "READ", "TOPIC", "op", pattern="PREFIXED", host="127.0.0.1")
    assert list(client.list_topics(timeout=PATIENCE).topics) == ["open"]
    described, = done(client.describe_topics(TopicCollection(["open"]), include_authorized_operations=True))
    assert set(described.authorized_operations) == {AclOperation.READ, AclOperation.DESCRIBE}
    for topic in "open", "opera":
        assert send(bob, topic) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert "opera" not in port.admin.list_topics(timeout=PATIENCE).topics
    assert first_event(bob, "open") == KafkaError.GROUP_AUTHORIZATION_FAILED
    port.acl("bob", "READ", "GROUP", "team")
    assert first_event(bob, "open") == b"v"

    port.http("namespaces/public/default/permissions/bob", ["produce"])
    port.acl("bob", "WRITE", "TOPIC", "*", "DENY")
    assert send(bob) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    deleted, = done(port.admin.delete_acls([AclBindingFilter("TOPIC", "open", "MATCH", "User:bob", None, "ANY", "ANY")]))
    assert sorted(acl.name for acl in deleted) == ["*", "op"], deleted
    stores(bob)

    # Not even a superuser reaches the records of coordinators.
    Producer({**bob, "transactional.id": "own"}).init_transactions(PATIENCE)
    internal = json.loads(port.http("persistent/pulsar/system"))
    assert len(internal) >= 2, internal
    for name in {*internal, *(name.rsplit("-partition-")[0] for name in internal)}:
        assert not port.admin.list_topics(name, PATIENCE).topics[name].partitions, name


def check_policies(port):
    """Configs, and policies set through Pulsar's interface, hold for Kafka's producers at once."""
    login = port.superuser
    strict = {"cleanup.policy": "compact", "max.message.bytes": "200", "message.timestamp.before.max.ms": "3600000"}
    done(port.admin.create_topics([NewTopic("strict", config=strict), NewTopic("stamped", config={"message.timestamp.type": "LogAppendTime"})]))
    assert send(login, "strict") == KafkaError.INVALID_RECORD
    assert send(login, "strict", key="k", value="v" * 200) == KafkaError.MSG_SIZE_TOO_LARGE
    assert send(login, "strict", key="k", timestamp=1) == KafkaError.INVALID_TIMESTAMP
    assert stores(login, "stamped", timestamp=1).timestamp()[1] > 1

    port.http("persistent/public/default/open/dispatchRate", {"dispatchThrottlingRateInByte": 1, "ratePeriodInSecond": 3600})
    stores(login)
    consumer = Consumer({**login, "group.id": "slow", "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition("open", 0, 0)])
    assert consumer.poll(PATIENCE).offset() == 0 and consumer.poll(0.3) is None
    consumer.close()

    port.http("schemas/public/default/stamped/schema", {"type": "STRING", "schema": ""})
    port.http("namespaces/public/default/schemaValidationEnforced", True)
    assert send(login, "stamped") == KafkaError.POLICY_VIOLATION
    port.http("namespaces/public/default/encryptionRequired", True)
    assert send(login) == KafkaError.POLICY_VIOLATION


def main():
    passwords = tempfile.NamedTemporaryFile(buffering=0)
    passwords.write(b"ann:$apr1$yBjHGQDG$cGWkrH/.gbtEjqH52VuZ2/\n")  # "secret"
    os.environ.update(PORTS, SEAWALL_TLS_KAFKA_PORT=str(TLS_PORT), SEAWALL_ACCESS_PASSWORD_FILE=passwords.name)
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node", options=["--secure"]) as node:
        port = Secured(node)
        done(port.admin.create_topics([NewTopic("open"), NewTopic("hidden")]))
        for check in check_logins, check_renewal, check_acls, check_policies:
            check(port)
        node.stop()
        log = pathlib.Path(f"{node.folder}.log").read_text()
        for words in 'operation="SaslAuthenticate"', 'refused role="bob"', "ACL that denies User:bob", 'operation="CreateTopics"':
            assert words in log, (words, log)
        assert "pencil" not in log and port.admin_token not in log
    print("Kafka's access control: SASL, TLS, ACLs and policies work", flush=True)


if __name__ == "__main__":
    main()
