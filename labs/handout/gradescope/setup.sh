#!/bin/sh
# Gradescope runs this once, as root, when it builds the image.
set -eu
umask 022 # submissions run as other users, and need to read Python and the labs' common part
export DEBIAN_FRONTEND=noninteractive
root=${AUTOGRADER_ROOT:-/autograder}

apt-get update
apt-get install -y python3 python3-venv ca-certificates curl build-essential cmake
# The harness needs Python 3.15 or newer. Ubuntu's package is older.
if ! python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))'; then
    apt-get install -y software-properties-common gnupg
    add-apt-repository -y ppa:deadsnakes/ppa
    apt-get install -y python3.15 python3.15-venv
fi
# Submissions in JavaScript need Node 26 or newer. Ubuntu's package is older.
if ! node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null; then
    version=v26.15.1
    case $(uname -m) in # the sums are in SHASUMS256.txt, next to the archives
    aarch64) name=node-$version-linux-arm64 sum=445cbe20f8dd106dabd470c81bcb0f7758684dac81dc2b68dffcb8af6de927b5 ;;
    *) name=node-$version-linux-x64 sum=1866b4e5a0116e006cdffd40c32980429760613406df18fa5e8900efd0a662cd ;;
    esac
    curl -fsSL --retry 3 -o "$root/node.tar.gz" "https://nodejs.org/dist/$version/$name.tar.gz"
    echo "$sum  $root/node.tar.gz" | sha256sum -c -
    tar -xzf "$root/node.tar.gz" -C /usr/local --strip-components=1 --no-same-owner "$name/bin/node"
    rm -f "$root/node.tar.gz"
fi
language=@LANGUAGE@
if [ $language = go ]; then # the newest Go builds each module in the version that its go.mod names
    version=$(curl -fsSL --retry 3 'https://go.dev/VERSION?m=text' | head -n 1) # or choose one, such as go1.25.3
    url=https://dl.google.com/go/$version.linux-$(dpkg --print-architecture).tar.gz
    curl -fsSL --retry 3 -o "$root/go.tar.gz" "$url"
    echo "$(curl -fsSL --retry 3 "$url.sha256")  $root/go.tar.gz" | sha256sum -c -
    tar -xzf "$root/go.tar.gz" -C /usr/local --one-top-level="$version" --strip-components=1 --no-same-owner
    ln -sf "/usr/local/$version/bin/go" /usr/local/bin/go
    rm -f "$root/go.tar.gz"
fi
chmod -R a+rX "$root/source"
if [ -d "$root/source/hidden" ]; then
    chmod 700 "$root/source/hidden"
fi
"$root/source/project/lab" doctor # makes .venv, so that no submission waits for it
if [ $language = go ]; then
    "$root/source/project/.venv/bin/python" -m labs.sandbox.toolchains # compiles Go's library, for the same reason
fi
