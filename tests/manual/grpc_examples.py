"""Lets Go, npm and Maven build offline, with what build_grpc_examples.sh has downloaded."""

import os
import shutil
import sys
from pathlib import Path

from pages import CANNOT_SET_UP

BUILT = Path(os.environ.get("FERRYMQ_AMQP_CLIENTS", ""), "grpc")
MISSING = "the gRPC examples are not built; `cargo xtask test --all` builds them"


def offline(scratch: Path) -> dict[str, str]:
    """The variables of the three tools. They write to `scratch`, so the rest may be read-only."""
    if not (BUILT / "package").is_dir():
        print(MISSING)
        sys.exit(CANNOT_SET_UP)
    cache = BUILT / "cache"
    # Go takes minutes to compile gRPC without its cache, and needs to write to that.
    no_date = shutil.ignore_patterns("trim.txt")
    shutil.copytree(cache / "go-build", scratch / "go", copy_function=os.symlink, ignore=no_date)
    shutil.copytree(cache / "npm/_cacache", scratch / "npm/_cacache")
    repositories = f"-Dmaven.repo.local={scratch}/maven -Dmaven.repo.local.tail={cache}/maven"
    return {
        "CGO_ENABLED": "0",
        "GOCACHE": str(scratch / "go"),
        "GOMODCACHE": str(cache / "go-modules"),
        "GOPROXY": "off",
        "MAVEN_ARGS": f"--batch-mode --offline {repositories}",
        "MAVEN_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        "npm_config_cache": str(scratch / "npm"),
        "npm_config_offline": "true",
        # Its cache is by address.
        "npm_config_registry": (cache / "npm/registry").read_text().strip(),
    }
