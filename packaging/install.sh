#!/bin/sh
# Installs Ottla for the current user from the folder URL, which has the files of a release:
#   curl -fsSL URL/install.sh | sh -s -- URL
# All code is in functions that the last line starts, so that half of this file does nothing.
set -eu

usage() {
    cat << 'END'
Installs the binary of Ottla, or replaces it by a newer one.

Usage: install.sh [--dir DIR] [URL]

  URL        the folder with the files of a release; default: the variable OTTLA_URL
  --dir DIR  where to put the binary; default: ~/.local/bin
END
}

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

has() {
    command -v "$1" > /dev/null 2>&1
}

read_arguments() {
    url=${OTTLA_URL:-} dir=
    while [ $# -gt 0 ]; do
        case $1 in
        -h | --help)
            usage
            exit
            ;;
        --dir)
            [ -n "${2:-}" ] || fail "--dir needs a directory"
            dir=$2
            shift
            ;;
        --dir=?*) dir=${1#--dir=} ;;
        -*) fail "unknown option $1; --help lists the options" ;;
        *) url=$1 ;;
        esac
        shift
    done
    url=${url%/}
    [ -n "$url" ] || fail "the address of a release is missing: give it as an argument, or set OTTLA_URL"
    if [ -z "$dir" ]; then
        [ -n "${HOME:-}" ] || fail "HOME is not set; say where to install with --dir"
        dir=$HOME/.local/bin
    fi
    # Later messages show the directory, and PATH needs it whole.
    case $dir in /*) ;; *) dir=$PWD/$dir ;; esac
}

# Sets `machine` to the architecture as the names of archives have it.
check_system() {
    system=$(uname -s)
    [ "$system" = Linux ] ||
        fail "the binaries run on Linux only, and this is $system; run the container image, or build Ottla from source"
    machine=$(uname -m)
    case $machine in
    x86_64 | amd64) machine=x86_64 ;;
    aarch64 | arm64) machine=aarch64 ;;
    *) fail "there are binaries for x86_64 and aarch64 only, and this machine is $machine; build Ottla from source" ;;
    esac
    has curl || has wget || fail "curl or wget is needed for the download; install one of them"
    for program in sha256sum tar gzip; do
        has "$program" || fail "$program is needed; install it and try again"
    done
}

# Downloads the file $1 of the release to $2.
download() {
    if has curl; then
        curl --fail --silent --show-error --location --output "$2" "$url/$1"
    else
        wget -q -t 1 -O "$2" "$url/$1"
    fi || fail "cannot download $url/$1; nothing was installed"
}

# Sets `sum` and `archive` to what the list of sums has for this machine, and `unpack` to the options of tar.
find_archive() {
    download SHA256SUMS "$work/sums"
    found=$(sed -n "s/^\([0-9a-f]\{64\}\) [ *]\(ottla-[0-9A-Za-z.+-]*-$machine-linux\.tar\.gz\)\$/\1 \2/p" "$work/sums")
    # shellcheck disable=SC2086 # Each line has two words.
    set -- $found
    [ $# -gt 0 ] || fail "$url/SHA256SUMS lists no archive for $machine; is this the folder of a release?"
    [ $# -eq 2 ] || fail "$url/SHA256SUMS lists several archives for $machine; there must be one"
    sum=$1 archive=$2 unpack=-xzf
    smaller=${archive%.gz}.xz
    found=$(sed -n "s/^\([0-9a-f]\{64\}\) [ *]$smaller\$/\1/p" "$work/sums")
    if [ -n "$found" ] && has xz; then
        sum=$found archive=$smaller unpack=-xJf
    fi
}

check_sum() {
    actual=$(sha256sum < "$work/$archive")
    actual=${actual%% *}
    [ "$actual" = "$sum" ] ||
        fail "$archive is damaged: its SHA-256 sum is $actual instead of $sum; nothing was installed, try again"
}

install_binary() {
    tar "$unpack" "$work/$archive" -C "$work" "${archive%.tar.*}/ottla" || fail "cannot unpack $archive; nothing was installed"
    binary=$work/${archive%.tar.*}/ottla
    chmod 755 "$binary"
    version=$("$binary" --version) ||
        fail "the binary does not run here; it needs glibc 2.17 or later, which Alpine Linux lacks: run the container image, or build Ottla from source"
    # A rename in the same directory: there is always a whole binary, and running nodes keep theirs.
    mv -f "$binary" "$dir/ottla" || fail "cannot replace $dir/ottla"
}

say_next_steps() {
    echo "installed $version as $dir/ottla"
    case ":$PATH:" in
    *":$dir:"*)
        first=$(command -v ottla || true)
        [ "$first" = "$dir/ottla" ] || echo "your shell finds $first first; remove it, or put $dir before it in PATH"
        ;;
    *) echo "add it to your PATH, also in ~/.profile: export PATH=\"$dir:\$PATH\"" ;;
    esac
    echo "'ottla' starts a node on 127.0.0.1:9092, and 'ottla help' lists all tools"
}

main() {
    read_arguments "$@"
    check_system
    mkdir -p "$dir" || fail "cannot create $dir; choose another directory with --dir"
    [ ! -d "$dir/ottla" ] || fail "$dir/ottla is a directory; choose another one with --dir"
    work=$dir/.ottla-install.$$
    mkdir "$work" || fail "cannot write to $dir; choose another directory with --dir"
    trap 'rm -rf "$work"' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM HUP
    find_archive
    echo "downloading $archive"
    download "$archive" "$work/$archive"
    check_sum
    install_binary
    say_next_steps
}

main "$@"
