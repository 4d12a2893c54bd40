"""The packaged schema passes buf's lint, and its services for applications compile anywhere."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from grpc_examples import BUILT, MISSING, offline
from pages import CANNOT_SET_UP, REPOSITORY

pytestmark = pytest.mark.tools

FILE_OF_SERVICE = {
    "ferrymq.queues.v1.Queues": "ferrymq/queues/v1/queues.proto",
    "ferrymq.v1.Balancing": "ferrymq/v1/balancing.proto",
    "ferrymq.v1.Discovery": "ferrymq/v1/messaging.proto",
    "ferrymq.v1.Messaging": "ferrymq/v1/messaging.proto",
}
SERVICES, FILES = sorted(FILE_OF_SERVICE), sorted(set(FILE_OF_SERVICE.values()))


@dataclass
class Package:
    path: Path
    environment: dict[str, str]

    def run(self, folder: str, *command: str) -> str:
        directory = self.path / folder
        return subprocess.check_output(command, cwd=directory, env=self.environment, text=True)


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Package:
    if not (BUILT / "package").is_dir():
        pytest.exit(MISSING, CANNOT_SET_UP)
    scratch = tmp_path_factory.mktemp("schema")
    subprocess.run([REPOSITORY / "deploy/packages/documents.sh", scratch / "package"], check=True)
    return Package(scratch / "package", os.environ | offline(scratch))


def test_buf_finds_nothing(package: Package) -> None:
    assert (package.path / "proto/buf.yaml").is_file()
    assert package.run("proto", "buf", "lint") == ""


def test_every_file_names_its_packages_for_go_and_java(package: Package) -> None:
    image = package.run("proto", "buf", "build", "--exclude-imports", "--output=-#format=json")
    files = json.loads(image)["file"]
    assert {file["name"] for file in files} > set(FILES)
    for file in files:
        parts = file["package"].split(".")
        assert file.get("options") == {
            "goPackage": f"ferrymq.dev/{'/'.join(parts[1:])};{''.join(parts[-2:])}",
            "javaMultipleFiles": True,
            "javaPackage": f"io.{file['package']}",
        }, file["name"]


def test_the_copy_for_java_differs_in_one_name_and_not_in_json(package: Package) -> None:
    build = ["buf", "build", "--exclude-source-info", "--output=-#format=json"]
    original = package.run("proto", *build, *(f"--path={file}" for file in FILES))
    copy = package.run("proto-java", *build)
    assert original.count('"name":"descriptor"') == 1
    assert copy == original.replace('"name":"descriptor"', '"name":"mqmd"')


def test_go_compiles(package: Package) -> None:
    folder = "clients/grpc-go"
    # Each file goes to the import path that its go_package gives.
    (package.path / folder / "orders.go").unlink()
    package.run(folder, "go", "mod", "edit", "-module=ferrymq.dev")
    plugins = [
        {"local": ["go", "tool", name], "out": ".", "opt": "module=ferrymq.dev"}
        for name in ("protoc-gen-go", "protoc-gen-go-grpc")
    ]
    template = json.dumps({"version": "v2", "plugins": plugins})
    paths = [f"--path=../../proto/{file}" for file in FILES]
    package.run(folder, "buf", "generate", "../../proto", f"--template={template}", *paths)
    built = package.run(folder, "go", "list", "-export", "-f={{.ImportPath}} {{.Name}}", "./...")
    assert built.splitlines() == ["ferrymq.dev/queues/v1 queuesv1", "ferrymq.dev/v1 ferrymqv1"]


def test_java_compiles(package: Package) -> None:
    package.run("clients/grpc-java", "mvn", "--quiet", "compile", "-Dprotos=../../proto-java")
    classes = package.path / "clients/grpc-java/target/classes/io"
    for service in SERVICES:
        assert (classes / f"{service.replace('.', '/')}Grpc.class").is_file()


def test_node_compiles(package: Package) -> None:
    # The loader generates and compiles the code of a message at its first use.
    script = """
        const { loadSync } = require('@grpc/proto-loader');
        const schema = loadSync(process.argv.slice(1), { includeDirs: ['../../proto'] });
        for (const [name, service] of Object.entries(schema).filter(([, it]) => !it.format)) {
          for (const method of Object.values(service)) {
            method.requestDeserialize(method.requestSerialize({}));
            method.responseDeserialize(method.responseSerialize({}));
          }
          console.log(name);
        }"""
    package.run("clients/grpc-node", "npm", "install", "--silent")
    services = package.run("clients/grpc-node", "node", "--eval", script, *FILES)
    assert sorted(services.split()) == SERVICES


def test_python_compiles(package: Package) -> None:
    (package.path / "python").mkdir()
    protoc = ["grpc_tools.protoc", "-I../proto", "--python_out=.", "--grpc_python_out=."]
    package.run("python", sys.executable, "-m", *protoc, *FILES)
    # Without this file, the installed client would take the place of the generated modules.
    (package.path / "python/ferrymq/__init__.py").touch()
    for service, file in FILE_OF_SERVICE.items():
        module = file.removesuffix(".proto").replace("/", ".")
        stub = f"from {module}_pb2_grpc import {service.rpartition('.')[2]}Stub"
        package.run("python", sys.executable, "-c", stub)
