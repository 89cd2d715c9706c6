"""Runs the commands of the CI recipes for a repository that has only scenario files. Each job gets a new clone.

    recipes.py            installs the last commit, as the recipes do
    recipes.py TRIAL      uses this program in place of that installation

This script stands in for the engines: it sets their variables, and carries artifacts between jobs.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

import yaml

ROOT = Path(__file__).resolve().parent.parent
AGENT = 'buildkite-agent() { (cd "$STORE" && cp -r --parents $3 "$OLDPWD"); }\n'


def git(folder, *words):
    return subprocess.check_output(["git", "-C", folder, *words], text=True).strip()


COMMIT: str = git(ROOT, "rev-parse", "HEAD")
# `cargo install --git` does not compile a crate again that its folder has from another commit. install.sh uses this one too.
BUILDS: Path = ROOT / "target" / "from-git" / COMMIT


def copy(source, target):
    if source.exists():
        shutil.copytree(source, target, dirs_exist_ok=True)


class Pipeline:
    def __init__(self, work, scenario):
        self.work, self.store, self.repository = work, work / "store", work / "repository"
        self.is_green = True
        (self.repository / "chaos").mkdir(parents=True)
        shutil.copy(ROOT / "scenarios" / "tests" / "inputs" / scenario, self.repository / "chaos")
        git(self.repository, "init", "-q")
        git(self.repository, "add", ".")
        git(self.repository, "-c", "user.name=ci", "-c", "user.email=", "commit", "-qm", "Add a scenario")

    def job(self, has_clone=True):
        folder = Path(tempfile.mkdtemp(dir=self.work))
        if has_clone:
            git(folder, "clone", "-q", self.repository, ".")
        return folder

    def run(self, folder, script, may_fail, **variables):
        if sys.argv[1:] and "install.sh" in script:
            variables["PROGRAM"] = Path(sys.argv[1]).resolve()
            script = 'install -D "$PROGRAM" kafka-trial/bin/trial && install -D /dev/null kafka-trial/share/agent.jar'
        elif sys.argv[1:] and "kafka-trial/bin/trial explore" in script:
            # A job that runs scenarios needs the agent that the release ships beside the program.
            script += "\ntest -f kafka-trial/share/agent.jar"
        elif "install.sh" in script:
            script += f"\nkafka-trial/bin/trial --version | grep -F {COMMIT[:12]}"
        variables |= {"TRIAL_REPOSITORY": ROOT.as_uri(), "TRIAL_COMMIT": COMMIT}
        variables |= {"SEEDS": 4, "STORE": self.store, "CARGO_TARGET_DIR": BUILDS}
        outer = {key: text for key, text in os.environ.items() if not key.startswith(("CI_", "BUILDKITE", "GITHUB_"))}
        env = outer | {key: str(value) for key, value in variables.items()}
        has_passed = subprocess.run(["bash", "-ec", script], cwd=folder, env=env, check=False).returncode == 0
        self.is_green &= has_passed or bool(may_fail)
        return has_passed or may_fail


def github(pipeline, recipe):
    for job in recipe["jobs"].values():
        for shard in job.get("strategy", {}).get("matrix", {}).get("shard", [0]):
            steps = yaml.safe_load(yaml.dump(job["steps"], width=999).replace("${{ matrix.shard }}", str(shard)))
            folder, goes_on = pipeline.job(any("checkout" in step.get("uses", "") for step in steps)), True
            for step in steps:
                action, given = step.get("uses", ""), step.get("with", {})
                if not goes_on and step.get("if") != "always()":
                    continue
                if "run" in step:
                    goes_on = pipeline.run(folder, step["run"], step.get("continue-on-error"), GITHUB_RUN_NUMBER=7)
                elif "upload-artifact" in action:
                    copy(folder / given["path"], pipeline.store / given["name"])
                elif "pattern" in given:
                    for artifact in pipeline.store.glob(given["pattern"]):
                        copy(artifact, folder / given["path"] / artifact.name)
                elif "download-artifact" in action:
                    copy(pipeline.store / given["name"], folder / given["path"])


def gitlab(pipeline, recipe):
    for job in recipe.values():
        folders = [pipeline.job() for _ in range(job.get("parallel", 1))]
        for number, folder in enumerate(folders, 1):
            copy(pipeline.store, folder)
            variables = {"CI_PIPELINE_IID": 7, "CI_NODE_INDEX": number, "CI_NODE_TOTAL": len(folders)}
            pipeline.run(folder, "\n".join(job["script"]), job.get("allow_failure"), **variables)
        for folder in folders:
            for path in job["artifacts"]["paths"]:
                copy(folder / path, pipeline.store / path)


def buildkite(pipeline, recipe):
    for job in recipe["steps"]:
        count, path = job.get("parallelism", 1), job["artifact_paths"].rstrip("/*")
        for index in range(count):
            folder, script = pipeline.job(), AGENT + "\n".join(job["commands"])
            variables = {"BUILDKITE_PARALLEL_JOB": index, "BUILDKITE_PARALLEL_JOB_COUNT": count}
            pipeline.run(folder, script, job.get("soft_fail"), BUILDKITE_BUILD_NUMBER=7, **variables)
            copy(folder / path, pipeline.store / path)


def main():
    for name, engine in {"github-actions": github, "gitlab-ci": gitlab, "buildkite": buildkite}.items():
        for scenario, passes in {"leader-down.toml": True, "one-broker.toml": False}.items():
            with tempfile.TemporaryDirectory() as work:
                pipeline = Pipeline(Path(work), scenario)
                engine(pipeline, yaml.safe_load((ROOT / "scenarios" / "recipes" / f"{name}.yml").read_text()))
                report = pipeline.store / "report"
                failures = [one.text for one in ElementTree.parse(report / "junit.xml").iter("failure")]
                assert pipeline.is_green == passes == (not failures), (name, scenario, failures)
                assert all("--seed" in text for text in failures), failures
                assert list(report.glob("campaign-*.html")) and list(report.glob("*/report.html")), name
                assert list(pipeline.store.glob("search/campaign-*.html")), name
                print(f"ok   {name} with {scenario}", flush=True)


main()
