"""Lets dnf fetch packages and their lists by the RedFlag agent of this machine.

Written by "redflag agent packages enable"; "redflag agent packages disable" removes it.

The agent fills dnf's cache before dnf downloads files. dnf compares everything with its
repositories and its keys as before, and downloads what is missing. So an error here, or an
agent that is stopped, has no effect on what dnf installs. Only a file that does not fit
into the allowance of the machine's site stops dnf.
"""

import hashlib
import json
import logging
import os
import shutil
import subprocess
import tempfile
import urllib.parse

import dnf
import dnf.callback
import dnf.exceptions
import dnf.lock
import dnf.repo
import dnf.util

BINARY = "@BINARY@"
SOCKET = "@SOCKET@"
MAX_ORIGINS = 8
MAX_INDEX = 1 << 20  # bytes

logger = logging.getLogger("dnf.plugin")


class File(dnf.callback.Payload):
    """A file in the progress display of dnf."""

    def __init__(self, progress, path, size):
        super(File, self).__init__(progress)
        self.path = path
        self.size = size

    def __str__(self):
        return os.path.basename(self.path)

    @property
    def download_size(self):
        return self.size


class RedFlag(dnf.Plugin):
    """Wraps the two functions of dnf that download files."""

    name = "redflag"

    def __init__(self, base, cli):
        super(RedFlag, self).__init__(base, cli)
        self.responds = True
        self.held = None
        self.limit = 0
        self.limited = set()

    def config(self):
        if os.geteuid() != 0 or self.base.conf.cacheonly:
            return
        if not os.access(BINARY, os.X_OK) or not os.path.exists(SOCKET):
            return
        download = self.base.download_packages

        def download_packages(pkglist, progress=None, callback_total=None):
            self.attempt(self.packages, pkglist, progress or dnf.callback.NullDownloadProgress())
            return download(pkglist, progress, callback_total)

        self.base.download_packages = download_packages
        for repo in self.base.repos.iter_enabled():
            self.wrap(repo)

    def wrap(self, repo):
        load = repo.load

        def load_repo():
            self.attempt(self.refresh, repo)
            return load()

        repo.load = load_repo

    def attempt(self, function, *args):
        try:
            if self.responds:
                function(*args)
        except Exception as e:  # dnf does the same work without the agent
            logger.debug("redflag: %s: %s", function.__name__, e)
        held, self.held = self.held, None
        if held:
            raise dnf.exceptions.Error(held)

    def run(self, request, event=lambda e: None):
        """Lets the agent get files, and returns whether all of them are there."""
        self.responds = False
        process = subprocess.Popen(
            [BINARY, "dnf-fetch", "--socket", SOCKET], universal_newlines=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        with process:
            try:
                with process.stdin:
                    json.dump(request, process.stdin)
                for line in process.stdout:
                    e = json.loads(line)
                    if "limit" in e:  # the first line
                        self.responds = True
                        self.limit = e["limit"]
                    elif "held" in e:
                        self.held = e["error"]
                    elif "error" in e:
                        logger.debug("redflag: %s: %s", e["path"], e["error"])
                    else:
                        event(e)
                return process.wait() == 0
            except BaseException:  # the user has interrupted dnf, for example
                process.kill()
                raise

    def throttle(self, repos):
        """Divides the agent's limit among repositories from which dnf downloads at the same time.

        A repository with a limit of its own keeps that.
        """
        ours = [r for r in repos if r.id in self.limited or not r.throttle]
        for repo in ours:
            if self.limit:
                self.limited.add(repo.id)
                repo.throttle = str(max(self.limit // len(ours), repo.minrate))

    def packages(self, pkglist, progress):
        """Gets packages that dnf is about to download."""
        files, request, repos = {}, [], {}
        for pkg in pkglist:
            if not pkg._is_local_pkg():
                repos[pkg.repo.id] = pkg.repo
            kind, digest = pkg.returnIdSum()
            if pkg._is_local_pkg() or kind != "sha256":
                continue
            path, size = pkg.localPkg(), pkg.downloadsize
            if os.path.exists(path) and os.path.getsize(path) == size:
                continue
            dnf.util.ensure_dir(os.path.dirname(path))
            bases = [pkg.baseurl] if pkg.baseurl else origins(pkg.repo)
            request.append({
                "path": path, "sha256": digest, "size": size,
                "origins": [join(base, pkg.location) for base in bases]})
            files[path] = File(progress, path, size)
        if not request:
            self.run({})
            self.throttle(repos.values())
            return
        started = []

        def event(e):
            if not started:  # nothing is displayed if the agent cannot get any package
                progress.start(len(files), sum(f.size for f in files.values()))
                started.append(True)
            progress.progress(files[e["path"]], e["done"])
            if e["done"] == e["size"]:
                progress.end(files[e["path"]], dnf.callback.STATUS_OK, None)

        with dnf.lock.build_download_lock(self.base.conf.cachedir, self.base.conf.exit_on_lock):
            self.run({"files": request}, event)
        self.throttle(repos.values())

    def refresh(self, repo):
        """Replaces expired metadata in dnf's cache by the newest.

        Afterwards the metadata still counts as expired. So dnf compares it with the
        repository, and downloads it again if it is not the newest.
        """
        handle = repo._repo
        if handle.getSyncStrategy() != dnf.repo.SYNC_TRY_CACHE or handle.isLocal():
            return
        cache = handle.loadCache(False)
        if cache and not handle.isExpired():
            return
        self.run({})  # does the agent respond?
        self.throttle([repo])  # dnf loads one repository after the other
        if not cache or not self.responds:
            return
        cached = os.path.join(handle.getCachedir(), "repodata")
        staging = tempfile.mkdtemp(prefix="redflag.", dir=handle.getCachedir())
        os.chmod(staging, 0o755)
        try:
            if not self.index(repo, staging, cached):
                return
            request = {"staging": staging, "cached": cached, "origins": origins(repo)}
            if self.run(request):
                replace(handle, staging, cached)
        finally:
            shutil.rmtree(staging, ignore_errors=True)

    def index(self, repo, staging, cached):
        """Downloads repomd.xml from the repository, and returns whether it is a new one."""
        newest = None
        if repo.metalink:
            newest = download(repo, repo.metalink).decode("utf-8", "replace")
        with open(os.path.join(cached, "repomd.xml"), "rb") as f:
            old = f.read()
        if newest and hashlib.sha256(old).hexdigest() in newest:
            return False
        for base in origins(repo)[:3]:
            text = download(repo, join(base, "repodata/repomd.xml"))
            if text == old or (newest and hashlib.sha256(text).hexdigest() not in newest):
                continue  # this mirror is not up to date
            write(os.path.join(staging, "repomd.xml"), text)
            if repo.repo_gpgcheck:
                write(os.path.join(staging, "repomd.xml.asc"), download(repo, join(base, "repodata/repomd.xml.asc")))
            return True
        return False


def origins(repo):
    """Returns URLs of a repository, the best first."""
    urls = list(repo._repo.getMirrors()) or list(repo.baseurl)
    return [u for u in urls if u.startswith(("http://", "https://"))][:MAX_ORIGINS]


def join(base, path):
    """Returns the URL of a file of a repository. The query stays at the end, and path may begin with ../."""
    base, mark, query = base.partition("?")
    return urllib.parse.urljoin(base.rstrip("/") + "/", "./" + path.lstrip("/")) + mark + query


def download(repo, url):
    """Downloads a small file as dnf does, with the repository's proxy and certificates."""
    with tempfile.TemporaryFile() as f:
        repo._repo.downloadUrl(url, f.fileno())
        f.seek(0)
        text = f.read(MAX_INDEX + 1)
    if len(text) > MAX_INDEX:
        raise ValueError("%s is too large" % url)
    return text


def write(path, text):
    with open(path, "wb") as f:
        f.write(text)


def replace(handle, staging, cached):
    """Exchanges the metadata in the cache, or keeps it if dnf cannot load the new one."""
    old = os.path.join(staging, "old")
    new = staging + ".new"
    os.rename(staging, new)
    os.mkdir(staging)
    os.rename(cached, old)
    os.rename(new, cached)
    if not handle.loadCache(False):
        shutil.rmtree(cached)
        os.rename(old, cached)
        handle.loadCache(False)
    handle.expire()
