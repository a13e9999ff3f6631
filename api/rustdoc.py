"""Runs rustdoc on the libraries of a build that already exists.

`cargo doc` would compile every dependency again, so this module calls rustdoc itself.
"""

import json
import os
import subprocess
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# JSON output is unstable. Cargo must not get this variable, which would start a new build.
UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}
# It has no items. Only `cargo check` builds it, so it would look removed in a build of the tests.
EMPTY_PACKAGE = "seedlog-test-features"


def output_of(command, directory=None, variables=None):
    environment = os.environ | (variables or {})
    return subprocess.check_output(command, cwd=directory, env=environment, text=True)


def document(arguments, variables=None):
    """Returns the rustdoc JSON of one crate, including its hidden items."""
    options = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow"
    command = ["rustdoc", *options.split(), "--crate-type=lib", "-o", "-", *arguments]
    return json.loads(output_of(command, variables=UNSTABLE | (variables or {})))


class Build:
    """The libraries that a Cargo command builds, or finds up to date."""

    def __init__(self, workspace, command):
        self.libraries = defaultdict(list)
        self.build_scripts = {}
        messages = output_of(
            ["cargo", command[0], "--quiet", "--message-format=json-render-diagnostics"]
            + command[1:],
            workspace,
        )
        for message in map(json.loads, messages.splitlines()):
            if message["reason"] == "build-script-executed":
                self.build_scripts[message["package_id"]] = message
            elif message["reason"] == "compiler-artifact" and is_library(message):
                self.libraries[message["package_id"]].append(message)
        host = output_of(["rustc", "--print=host-tuple"]).strip()
        query = ["cargo", "metadata", "--format-version=1", f"--filter-platform={host}"]
        metadata = json.loads(output_of(query, workspace))
        self.dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
        self.packages = [
            package
            for package in metadata["packages"]
            if package["id"] in metadata["workspace_members"]
            and package["id"] in self.libraries
            and package["name"] != EMPTY_PACKAGE
        ]

    def document(self):
        """Returns the rustdoc JSON of each library in the workspace."""
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            return list(pool.map(self.document_package, self.packages))

    def document_package(self, package):
        library = max(self.libraries[package["id"]], key=lambda built: len(built["features"]))
        target = library["target"]
        arguments = [target["src_path"], "--crate-name", target["name"]]
        arguments += ["--edition", target["edition"], *self.externs(package, library)]
        arguments += [f'--cfg=feature="{feature}"' for feature in library["features"]]
        variables = {
            "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
            "CARGO_PKG_NAME": package["name"],
            "CARGO_PKG_VERSION": package["version"],
        }
        if script := self.build_scripts.get(package["id"]):
            arguments += [f"--cfg={cfg}" for cfg in script["cfgs"]]
            variables |= dict(script["env"], OUT_DIR=script["out_dir"])
        return document(arguments, variables)

    def externs(self, package, library):
        yield f"-Ldependency={file_of(library).parent}"
        # A dependency is built twice if a build script also uses it. The library names its own.
        linked = output_of(["rustc", "-Zls=root", file_of(library)], variables=UNSTABLE)
        for dependency in self.dependencies[package["id"]]:
            for file in map(file_of, self.libraries.get(dependency["pkg"], [])):
                if file.stem.removeprefix("lib") in linked:
                    yield f"--extern={dependency['name']}={file}"


def is_library(artifact):
    kinds = {"lib", "rlib", "proc-macro"}.intersection(artifact["target"]["kind"])
    return bool(kinds) and not artifact["profile"]["test"]


def file_of(library):
    """Returns the metadata file of a library, or the shared object of a procedural macro."""
    return max(map(Path, library["filenames"]), key=lambda file: file.suffix == ".rmeta")
