"""Plays the part of Kubernetes for one pod: its volumes, its variables, its command and its probes."""

import http.client
import os
import shutil

from machines import is_root, run


class Pod:
    """The image's files, read-only, as the root of the commands on a machine."""

    def __init__(self, machine, image, home, user):
        self.machine, self.home, self.root, self.user, self.variables = machine, home, home / "root", user, {}
        self.root.mkdir(parents=True)
        # Mount points that the image lacks are made in a copy of its names.
        run("cp", "--archive", "--link", f"{image}/.", self.root)
        (self.root / "etc/host.conf").write_text("multi on\n")
        self.mounts = [("/etc/hosts", "/etc/hosts"), ("/dev/null", "/dev/null"), ("/proc", "/proc")]

    def volume(self, name, path, files=None):
        """Mounts a directory of the pod, which keeps its content. It is writable unless it has `files`."""
        directory = self.home / name
        directory.mkdir(exist_ok=True)
        for file, text in (files or {}).items():
            (directory / file).write_text(text)
        if files is None and is_root():
            os.chown(directory, self.user, self.user)
        if (directory, path) not in self.mounts:
            self.mounts.append((directory, path))

    def wipe(self, name):
        """Leaves what a new file system has."""
        for entry in (self.home / name).iterdir():
            shutil.rmtree(entry)
        (self.home / name / "lost+found").mkdir()

    def command(self, words):
        for source, path in self.mounts:
            point = self.root / path.lstrip("/")
            if os.path.isdir(source):
                point.mkdir(parents=True, exist_ok=True)
            else:
                point.touch()
        steps = [f"mount --bind {self.root} {self.root}", f"mount -o remount,bind,ro {self.root}"]
        steps += [f"mount --rbind {source} {self.root}{path}" for source, path in self.mounts]
        user = f"--userspec={self.user}:{self.user}" if is_root() else ""
        variables = [f"{name}={value}" for name, value in {"PATH": "/usr/bin:/usr/sbin:/opt/kafka/bin", **self.variables}.items()]
        script = "; ".join([*steps, f'exec chroot {user} {self.root} /usr/bin/env -i "$@"'])
        return ["unshare", "--mount", "sh", "-ec", script, "sh", *variables, *words]

    def start(self, words):
        self.machine.start(self.command(words), self.home / "pod.log")

    def exec(self, *words, status=0):
        """As `kubectl exec`."""
        return run(*self.machine.enter, *self.command(words), status=status)

    def get(self, port, path):
        """Status and body of an HTTP probe; the status is None if the port does not answer."""
        connection = http.client.HTTPConnection(self.machine.address, port, timeout=10)
        try:
            connection.request("GET", path, headers={"User-Agent": "kube-probe/1.35"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return None, ""
        finally:
            connection.close()


def certificates(directory, *names):
    """An authority, and a certificate for servers and clients with these names, under the keys of cert-manager's secrets."""
    directory.mkdir()
    ca_key, ca, key, certificate = (directory / name for name in ("ca.key", "ca.crt", "tls.key", "tls.crt"))
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=authority", "-keyout", ca_key, "-out", ca,
        "-addext", "keyUsage=critical,keyCertSign")
    run("openssl", "genrsa", "-traditional", "-out", key, "2048")
    run("openssl", "req", "-x509", "-key", key, "-subj", "/O=io.strimzi/CN=kafka", "-CA", ca, "-CAkey", ca_key, "-out", certificate,
        "-addext", "basicConstraints=CA:FALSE", "-addext", "extendedKeyUsage=serverAuth,clientAuth", "-addext", f"subjectAltName={','.join(names)}")
    return {file.name: file.read_text() for file in (ca, key, certificate)}
