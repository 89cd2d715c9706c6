"""Publishes a release with a stand-in for `gh`, serves it on loopback, and installs it as the action and the recipes do."""

import functools
import http.server
import os
import platform
import re
import shutil
import subprocess
import tarfile
import threading

import pytest
import yaml
from trials import ROOT

# Arguments: release create TAG, seven words of options, and the files.
GH = """#!/bin/sh
to=$SERVED/team/trial/releases/download/$3
mkdir -p "$to" && cat > "$to/notes.md" && shift 10 && cp "$@" "$to"
"""
CARGO = """#!/bin/sh
echo "$@" > "$SERVED/compiled"
while [ "$1" != --root ]; do shift; done
mkdir -p "$2/bin" && printf '#!/bin/sh\\necho compiled' > "$2/bin/trial" && chmod +x "$2/bin/trial"
"""
CHANGELOG = "# Changelog\n\n## 9.0.0 (2030-01-01)\n\nSee [limits](docs/LIMITS.md#a).\n\n## 8.0.0\n\nOlder.\n"
ARCHIVE = f"kafka-trial-9.0.0-linux-{platform.machine()}.tar.gz"


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if "/releases/" in self.path and os.path.exists(f"{self.directory}/denied"):
            self.send_error(403)
        else:
            super().do_GET()

    def log_message(self, *_):
        pass


class Host:
    """A repository with the tag v9.0.0, and a later commit without a tag."""

    def __init__(self, folder, port):
        self.folder, self.source, self.served = folder, folder / "source", folder / "served"
        self.release = self.served / "team/trial/releases/download/v9.0.0"
        self.url = f"http://127.0.0.1:{port}/team/trial"
        self.variables = {
            "PATH": f"{folder}/tools:{os.environ['PATH']}", "SERVED": str(self.served), "no_proxy": "127.0.0.1",
            "GITHUB_SERVER_URL": f"http://127.0.0.1:{port}", "GITHUB_REPOSITORY": "team/trial",
        }
        for path in (folder / "tools", self.source / ".ci", folder / "dist", folder / "job"):
            path.mkdir(parents=True)
        for name, text in {"gh": GH, "cargo": CARGO, "trial": "#!/bin/sh\necho released"}.items():
            (folder / "tools" / name).write_text(text)
            (folder / "tools" / name).chmod(0o755)
        for name in ("install.sh", ".ci/release.sh"):
            shutil.copy(ROOT / name, self.source / name)
        (self.source / "Cargo.toml").write_text('[workspace.package]\nversion = "9.0.0"\n')
        (self.source / "CHANGELOG.md").write_text(CHANGELOG)

        git = "git -c user.name=ci -c user.email="
        self.tagged, self.later = self.run(f"""cd ../source; git init -q; git add .; {git} commit -qm One
            {git} tag -am Release v9.0.0; {git} commit -q --allow-empty -m Two
            git clone -q --bare . $SERVED/team/trial; git -C $SERVED/team/trial update-server-info
            git rev-parse HEAD^ HEAD""").split()
        for arch in ("x86_64", "aarch64"):
            (folder / f"dist/kafka_trial-9.0.0-py3-none-manylinux_2_28_{arch}.whl").touch()
            with tarfile.open(folder / f"dist/kafka-trial-9.0.0-linux-{arch}.tar.gz", "w:gz") as archive:
                archive.add(folder / "tools/trial", f"kafka-trial-9.0.0-linux-{arch}/bin/trial")
        (folder / "dist/kafka-trial-java-image.tar").touch()

    def run(self, script, code=0, **variables):
        env = os.environ | self.variables | variables
        done = subprocess.run(["bash", "-ec", script], cwd=self.folder / "job", env=env, capture_output=True, text=True, check=False)
        assert done.returncode == code, done
        return done.stdout if code == 0 else done.stderr

    def publish(self, tag="v9.0.0", code=0):
        return self.run(f"../source/.ci/release.sh publish {tag} ../dist", code)

    def install(self, version, code=0):
        return self.run(f"../source/install.sh {self.url} {version} here", code).strip()


@pytest.fixture
def host(tmp_path):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=tmp_path / "served")) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield Host(tmp_path, server.server_port)
        server.shutdown()


def test_a_release_has_all_files_and_its_section_of_the_changelog(host):
    host.publish()
    notes = (host.release / "notes.md").read_text()
    assert f"[limits]({host.url}/blob/v9.0.0/docs/LIMITS.md#a)" in notes and "Older" not in notes
    assert "uses: team/trial@v9.0.0" in notes
    assert host.run(f"cd {host.release}; sha256sum --check SHA256SUMS").count("OK") == 5
    assert host.run(re.search("```sh(.*)```", notes, re.DOTALL)[1] + "*/bin/trial") == "released\n"


def test_a_wrong_tag_an_unreleased_section_or_a_missing_file_publishes_nothing(host):
    assert "the tag must be v9.0.0" in host.publish("v9.0.1", 1)
    (host.folder / "dist/kafka-trial-java-image.tar").unlink()
    assert "lacks kafka-trial-java-image.tar" in host.publish(code=1)
    (host.source / "CHANGELOG.md").write_text(CHANGELOG.replace("2030-01-01", "unreleased"))
    assert "still calls 9.0.0 unreleased" in host.publish(code=1)
    assert not host.release.exists()


def test_only_a_version_without_a_release_is_compiled(host):
    assert host.install("v9.0.0") == "compiled"
    assert "--tag v9.0.0" in (host.served / "compiled").read_text()
    host.publish()
    assert [host.install(version) for version in ("v9.0.0", host.tagged[:7], host.later)] == ["released", "released", "compiled"]
    assert f"--rev {host.later}" in (host.served / "compiled").read_text()


def test_a_damaged_or_refused_download_installs_nothing(host):
    host.publish()
    (host.release / ARCHIVE).write_text("damaged")
    assert "does not match its checksum" in host.install("v9.0.0", 1)
    (host.served / "denied").touch()
    assert "HTTP status 403" in host.install("v9.0.0", 1)
    assert not (host.folder / "job/here").exists()


def test_the_action_puts_the_release_on_the_path(host):
    host.publish()
    [step] = yaml.safe_load((ROOT / "action.yml").read_text())["runs"]["steps"]
    runner = {"GITHUB_ACTION_PATH": str(host.source), "RUNNER_TEMP": str(host.folder), "GITHUB_PATH": "paths"}
    host.run(step["run"], **runner, **dict(zip(step["env"], ["team/trial", "v9.0.0"], strict=True)))
    assert host.run('"$(cat paths)/trial"') == "released\n"


@pytest.mark.parametrize("recipe", ["github-actions", "gitlab-ci", "gitlab-kafka-gate", "buildkite"])
def test_a_recipe_downloads_the_release(host, recipe):
    host.publish()
    lines = [line.strip(" -") for line in (ROOT / f"scenarios/recipes/{recipe}.yml").read_text().splitlines() if "trial-source" in line]
    script = "\n".join([*lines, "kafka-trial/bin/trial"])
    assert host.run(script, TRIAL_REPOSITORY=host.url, TRIAL_COMMIT="v9.0.0").splitlines()[-1] == "released"
