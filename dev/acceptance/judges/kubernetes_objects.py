"""Compares `remex kube get` with the API server and with kubectl, for every kind that the API server stores.

No valid object has all its fields filled, but the API server does not validate what it reads. So the test
builds objects from the OpenAPI document, stores them as JSON, and lets the API server encode them.
"""

import base64
import difflib
import hashlib
import itertools
import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import requests

from dev.acceptance.api_server import CORE
from dev.acceptance.cluster import Cluster
from dev.acceptance.control_plane import ControlPlane, create_pki
from dev.acceptance.processes import WAIT_SECONDS_MAX, Failure, expect, run, wait_for
from dev.acceptance.trial import Trial

PREFIX = "/clusters/one"
API_SERVER_OPTIONS = [
    f"--etcd-prefix={PREFIX}",
    "--runtime-config=api/all=true",
    "--feature-gates=AllAlpha=true,AllBeta=true,CBORServingAndStorage=false",
    "--watch-cache=false",
    # Its controller would act on the generated objects.
    "--enable-priority-and-fairness=false",
    "--encryption-provider-config=encryption.json",
]
FOLDERS = {
    "endpoints": "services/endpoints",
    "ingresses": "ingress",
    "nodes": "minions",
    "replicationcontrollers": "controllers",
    "services": "services/specs",
}
STORED_AS_JSON = ["apiextensions.k8s.io", "apiregistration.k8s.io", "example.com"]
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
KINDS_MIN = 60
# Texts of these parts need every style of YAML.
TEXT_PARTS = [
    *"   \n\n\t\r'\"\\#:-.,[{*|?_+eé😀019",
    *["no", "null", "0x1F", "12:30", "2026-01-02", "T03:04:05Z", "---", "long words " * 8],
]


@dataclass
class Resource:
    group: str
    version: str
    facts: Any

    @property
    def name(self) -> str:
        return f"{self.facts['name']}.{self.group}".rstrip(".")

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}".lstrip("/")

    @property
    def base(self) -> str:
        return f"/apis/{self.api_version}" if self.group else "/api/v1"

    def in_stored_version(self) -> "Resource":
        """The API server publishes only a hash of the version that it stores."""
        for version in [self.version, "v1", "v1beta2", "v1beta1", "v1alpha1"]:
            digest = hashlib.sha256(f"{self.group}/{version}/{self.facts['kind']}".encode()).digest()
            if base64.b64encode(digest[:8]).decode() == self.facts["storageVersionHash"]:
                return Resource(self.group, version, self.facts)
        raise Failure("the stored version is unknown")

    def locate(self, name: str) -> tuple[str, str]:
        """Returns the path and the key of an object."""
        plural = self.facts["name"]
        folder = f"{PREFIX}/{FOLDERS.get(plural, plural)}"
        if self.facts["namespaced"]:
            return f"{self.base}/namespaces/default/{plural}/{name}", f"{folder}/default/{name}"
        return f"{self.base}/{plural}/{name}", f"{folder}/{name}"


class Remex:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._url = cluster.nodes[0].client_url
        self._session = requests.Session()
        self._session.verify = str(cluster.client_files["cacert"])
        self._session.cert = (str(cluster.client_files["cert"]), str(cluster.client_files["key"]))

    def write(self, call: str, **fields: bytes) -> None:
        body = {name: base64.b64encode(value).decode() for name, value in fields.items()}
        self._session.post(
            f"{self._url}/v3/kv/{call}", json=body, timeout=WAIT_SECONDS_MAX
        ).raise_for_status()

    def read(self, **selection: str) -> list[Any]:
        query = {"etcd_prefix": PREFIX, "show_secrets": "", "managed_fields": "", "limit": "1000"} | selection
        response = self._session.get(f"{self._url}/v1/kube/objects", params=query, timeout=WAIT_SECONDS_MAX)
        if not response.ok:
            raise Failure(response.text)
        return [item["object"] for item in response.json()["items"]]

    def get(self, *arguments: str) -> str:
        files = (f"--{option}={path}" for option, path in self._cluster.client_files.items())
        options = [
            f"--endpoints={self._url}",
            f"--timeout={WAIT_SECONDS_MAX}s",
            f"--etcd-prefix={PREFIX}",
            *files,
        ]
        return run(self._cluster.store.program, "kube", "get", *options, *arguments)


def judge(trial: Trial) -> None:
    pki = create_pki()
    api = ControlPlane(pki)
    configure_encryption("vaults.example.com")
    with Cluster(trial.store, pki=pki) as cluster:
        api.start_api_server(cluster, *API_SERVER_OPTIONS)
        remex = Remex(cluster)
        create_objects(api)
        for subject in ["crd", "wd/texts", "secret/db", "svc", "clusterroles", "pods"]:
            with trial.check(f"the YAML of {subject} is that of kubectl"):
                compare_texts(remex.get(subject, "--show-secrets"), api.kubectl("get", subject, "-o", "yaml"))
        with trial.check("the JSON of a list is that of kubectl"):
            compare_texts(
                remex.get("roles", "-A", "-o", "json"), api.kubectl("get", "roles", "-A", "-o", "json")
            )
        with trial.check("an applied Secret is masked"):
            expect([text for text in ["hunter2", "aHVudGVy"] if text in remex.get("secret/db")], [])
        with trial.check("an encrypted object is shown as encrypted"):
            expect(remex.read(kind="vault")[0]["encrypted"]["provider"], "aescbc")
        resources = [it for it in discover(api) if it.name != "vaults.example.com"]
        expect(len(resources) >= KINDS_MIN, True)
        trial.notes.append(f"{len(resources)} kinds")
        for resource in resources:
            with trial.check(f"{resource.name}: the objects that the API server wrote are equal"):
                compare_stored(api, remex, resource)
        for resource in (it for it in resources if it.group not in STORED_AS_JSON):
            for filling in ["full", "zero", "bare"]:
                with trial.check(f"{resource.name}: the {filling} object is equal"):
                    compare_generated(api, remex, resource, filling)


def configure_encryption(resource: str) -> None:
    provider = {"aescbc": {"keys": [{"name": "one", "secret": base64.b64encode(bytes(32)).decode()}]}}
    head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    rule = {"resources": [resource], "providers": [provider]}
    Path("encryption.json").write_text(json.dumps({**head, "resources": [rule]}))


def create_objects(api: ControlPlane) -> None:
    schema = {
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": True,
        "properties": {"size": {"type": "string"}},
    }
    first = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}},
        "additionalPrinterColumns": [{"name": "Size", "type": "string", "jsonPath": ".size"}],
        "selectableFields": [{"jsonPath": ".size"}],
    }
    # A definition is stored in another shape if its versions are alike.
    alike = {**first, "name": "v2", "served": False, "storage": False}
    unlike = {
        **alike,
        "schema": {"openAPIV3Schema": {**schema, "title": "v2"}},
        "additionalPrinterColumns": [],
        "selectableFields": [],
    }
    service = {"namespace": "default", "name": "absent"}
    webhook = {"clientConfig": {"service": service}, "conversionReviewVersions": ["v1"]}
    rng = random.Random(1)
    texts = ["".join(rng.choices(TEXT_PARTS, k=rng.randrange(7))) for _ in range(1500)]
    content = {"texts": [{text: text} for text in texts], "numbers": [0.5, 1e-7, 1234567.5, -(2**63)]}
    define(api, "Widget", "wd", content, scope="Namespaced", versions=[first, alike])
    define(
        api,
        "Vault",
        "vt",
        {},
        scope="Cluster",
        versions=[first, unlike],
        conversion={"strategy": "Webhook", "webhook": webhook},
    )
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "db"},
        "stringData": {"key": "hunter2"},
    }
    Path("secret.json").write_text(json.dumps(secret))
    api.kubectl("apply", "--validate=false", "--filename=secret.json")
    api.create(f"{CORE}/configmaps", "empty", data={"text": ""}, binaryData={"bytes": ""})


def define(api: ControlPlane, kind: str, short_name: str, content: object, **spec: object) -> None:
    """Creates a definition with one object."""
    plural = f"{kind.lower()}s"
    names = {"kind": kind, "plural": plural, "shortNames": [short_name]}
    api.create(DEFINITIONS, f"{plural}.example.com", spec={"group": "example.com", "names": names, **spec})
    base = "/apis/example.com/v1"
    wait_for(plural, lambda: any(it["name"] == plural for it in api.get(base)["resources"]))
    path = f"{base}/{plural}" if spec["scope"] == "Cluster" else f"{base}/namespaces/default/{plural}"
    wait_for(kind, lambda: api.create(path, "texts", apiVersion="example.com/v1", kind=kind, spec=content))


def discover(api: ControlPlane) -> Iterator[Resource]:
    """Returns each stored resource in the version that kubectl prefers."""
    groups: list[Any] = [{"name": "", "versions": [{"version": "v1"}]}, *api.get("/apis")["groups"]]
    seen = set()
    for group in groups:
        for version in (it["version"] for it in group["versions"]):
            for facts in api.get(Resource(group["name"], version, None).base)["resources"]:
                if "watch" in facts["verbs"] and facts["name"] not in seen:
                    seen.add(facts["name"])
                    yield Resource(group["name"], version, facts)


def compare_stored(api: ControlPlane, remex: Remex, resource: Resource) -> None:
    facts = resource.facts
    page = api.get(f"{resource.base}/{facts['name']}")
    served = [{"apiVersion": resource.api_version, "kind": facts["kind"], **item} for item in page["items"]]
    compare(remex.read(kind=resource.name, at=page["metadata"]["resourceVersion"]), served)


def compare_generated(api: ControlPlane, remex: Remex, resource: Resource, filling: str) -> None:
    facts = resource.facts
    identity = {"group": resource.group, "version": resource.version, "kind": facts["kind"]}
    schemas = read_schemas(api, resource.base)
    root = next(it for it in schemas.values() if identity in it.get("x-kubernetes-group-version-kind", []))
    generated = fill(root, schemas, filling, itertools.count(1))
    stored = resource.in_stored_version()
    generated |= {"apiVersion": stored.api_version, "kind": facts["kind"]}
    generated["metadata"] |= {"name": filling, "namespace": "default" if facts["namespaced"] else ""}
    path, key = resource.locate(filling)
    remex.write("put", key=key.encode(), value=json.dumps(generated).encode())
    encoded = api.get_protobuf(stored.locate(filling)[0])
    expect(encoded[:4], b"k8s\0")
    remex.write("put", key=key.encode(), value=encoded)
    served = api.get(path)
    remex.write("deleterange", key=key.encode())
    names = [facts["name"], facts["singularName"], *facts.get("shortNames", [])]
    for kind in names if filling == "bare" else [resource.name]:
        compare(remex.read(kind=kind, name=filling, at=served["metadata"]["resourceVersion"]), [served])


@cache
def read_schemas(api: ControlPlane, base: str) -> Any:
    return api.get(f"/openapi/v3{base}")["components"]["schemas"]


def fill(schema: Any, schemas: Any, filling: str, numbers: Iterator[int]) -> Any:
    """Returns a value with all its nested objects. Its other fields are distinct, zero, or (bare) absent."""
    name = schema.get("allOf", [schema])[0].get("$ref", "").rpartition("/")[2]
    schema = schemas.get(name, schema)
    if "properties" in schema:
        fields = {field: fill(it, schemas, filling, numbers) for field, it in schema["properties"].items()}
        return {field: value for field, value in fields.items() if value is not None}
    if inner := schema.get("items") or schema.get("additionalProperties"):
        item = fill(inner, schemas, filling, numbers)
        return None if item is None else [item] if "items" in schema else {"key": item}
    number = next(numbers)
    samples: dict[str, tuple[object, object]] = {
        "Time": (f"2026-01-02T03:04:{number % 60:02}Z", "1970-01-01T00:00:00Z"),
        "MicroTime": (f"2026-01-02T03:04:05.{number:06}Z", "1970-01-01T00:00:00.000000Z"),
        "Quantity": (f"{number}Mi", "0"),
        "IntOrString": (number if number % 2 else f"{number}%", 0),
        "byte": (base64.b64encode(b"\xff%d" % number).decode(), ""),
        "int32": (-number, 0),
        "int64": (2**60 + number, 0),
        "boolean": (True, False),
        "string": (f"text-{number}", ""),
        "object": ({f"f:{number}": {}}, {}),
    }
    words = [name.rpartition(".")[2], schema.get("format"), schema.get("type")]
    full, zero = next(samples[word] for word in words if word in samples)
    return {"full": full, "zero": zero, "bare": None}[filling]


def compare(decoded: object, served: object) -> None:
    compare_texts(*(json.dumps(it, indent=1, sort_keys=True) for it in [decoded, served]))


def compare_texts(decoded: str, served: str) -> None:
    if decoded != served:
        lines = difflib.unified_diff(
            served.split("\n"), decoded.split("\n"), "Kubernetes", "Remex", lineterm=""
        )
        raise Failure("\n".join(itertools.islice(lines, 60)))
