"""Apache Kafka's jars from Maven Central, and commands that run them: `java("org.apache.kafka.tools.TopicCommand", …)`."""

import fcntl
import hashlib
import pathlib
import shutil
import subprocess

SOURCES = pathlib.Path(__file__).resolve().parent / "kafka"
TARGET = SOURCES.parents[2] / "target/kafka"
# Most code runs only a few times.
COMPILE_LITTLE = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


def built(name, sources, build):
    """Returns a folder below target/kafka, which `build(folder)` fills once for each content of the source files."""
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sorted(sources))).hexdigest()
    folder = TARGET / f"{name}-{digest[:8]}"
    TARGET.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            unfinished = folder.with_suffix(".new")
            shutil.rmtree(unfinished, ignore_errors=True)
            unfinished.mkdir()
            build(unfinished)
            unfinished.rename(folder)
    return folder


def jars(profile="all"):
    """Returns the class path of the `client` alone, or of `all`: broker, tools, Streams and Connect."""
    pom = SOURCES / "java/pom.xml"

    def download(folder):
        subprocess.run(["mvn", "-q", "-f", pom, "-P", profile, "dependency:copy-dependencies", f"-DoutputDirectory={folder}"], check=True)

    return f"{built(f'jars-{profile}', [pom], download)}/*"


def classes(name, profile="all"):
    """Returns the class path for a file of kafka/java."""
    source = SOURCES / f"java/{name}.java"

    def compile_to(folder):
        subprocess.run(["javac", *(f"-J{option}" for option in COMPILE_LITTLE), "-proc:none", "-cp", jars(profile), "-d", folder, source], check=True)

    return f"{built(name, [source], compile_to)}:{jars(profile)}"


def java(main, *arguments, path=None, log="warn"):
    """Returns the command that runs a class. It logs to standard error."""
    logging = [f"-Dorg.slf4j.simpleLogger.defaultLogLevel={log}", "-Dorg.slf4j.simpleLogger.showDateTime=true"]
    return ["java", *COMPILE_LITTLE, *logging, "-cp", path or jars(), main, *map(str, arguments)]
