# shellcheck shell=bash
# Keeps one checkout with its builds and installed clients between runs of .ci/run.
#
# A shared target folder would not do: the files of a new clone have new times, and tests compile the path of their folder in.
# The cache holds no verdict of the gate, so every run tests everything.

# A larger cache is trimmed before a run.
readonly CACHE_GIB_MAX=25

# What a run needs at most, with the cache that it finds.
readonly RUN_GIB=35

free_gib() {
  df --output=avail --block-size=1G . | tail -n 1
}

target_gib() {
  if [[ -d target ]]; then du --summarize --block-size=1G target | cut -f 1; else echo 0; fi
}

is_disk_short() {
  (($(free_gib) + $(target_gib) < RUN_GIB))
}

# Changes to the cached checkout, which then has the commit and the uncommitted changes of the current folder. Descriptor 9 holds
# its lock. If that fails, the current folder stays.
enter_cached_checkout() {
  local source=$PWD
  local cache=${OTTLA_CI_CACHE:-${XDG_CACHE_HOME:-${HOME:-/dev/null}/.cache}/ottla-ci}
  mkdir -p "$cache" && cache=$(realpath "$cache") && exec 9>"$cache/checkout.lock" || return
  if ! flock --nonblock 9; then
    echo "== waiting for another run in $cache" >&2
    flock 9 || return
  fi

  # A hook of git names the repository of the source in these variables.
  unset GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE
  local checkout=$cache/checkout
  if [[ ! $source -ef $checkout ]] && ! copy_tree "$source" "$checkout"; then
    # A killed run may have left the repository locked or damaged.
    rm -rf "$checkout/.git"
    copy_tree "$source" "$checkout" || return
  fi

  cd "$checkout" || return
  unset CARGO_TARGET_DIR
  export OTTLA_CI_CACHE=$cache OTTLA_CI_SOURCE=$source
}

# Git writes only the files that differ, so the others keep their times and cargo does not rebuild them.
copy_tree() {
  local source=$1 checkout=$2 tree
  local in_checkout=(git -C "$checkout" --git-dir=.git)
  local in_source=(env "GIT_INDEX_FILE=$checkout/.git/source-index" git -C "$source" --git-dir="$checkout/.git" --work-tree=.)

  git init --quiet "$checkout" &&
    "${in_checkout[@]}" fetch --quiet --update-shallow --no-auto-gc --prune "$source" HEAD '+refs/*:refs/*' --update-head-ok &&
    "${in_checkout[@]}" update-ref --no-deref HEAD "$(git -C "$source" rev-parse HEAD)" &&
    "${in_source[@]}" read-tree HEAD &&
    "${in_source[@]}" add --all &&
    tree=$("${in_source[@]}" write-tree) &&
    "${in_checkout[@]}" read-tree --reset -u "$tree" &&
    "${in_checkout[@]}" clean --quiet -ffdx --exclude=/target
}

# Empties the target folder for a new compiler. Otherwise it removes what is cheapest to restore first, until the rest fits.
trim_target() {
  local compiler folders
  compiler=$(rustc --version --verbose)
  if [[ ! -f target/compiler || $(<target/compiler) != "$compiler" ]]; then
    rm -rf target
  fi

  for folders in \
    'target/conformance/scenarios/*/nodes target/*/run-* target/oracle target/doc target/tmp target/debug/incremental' \
    'target/fuzz target/conformance/scenarios' \
    'target/conformance target/release' \
    'target/debug' \
    'target'; do
    if (($(target_gib) <= CACHE_GIB_MAX)) && ! is_disk_short; then
      break
    fi
    echo "== the cache is too large for its limit or for the disk; removing $folders" >&2
    # shellcheck disable=SC2086 # Each entry is a list of patterns.
    rm -rf $folders
  done

  mkdir -p target && echo "$compiler" >target/compiler
}
