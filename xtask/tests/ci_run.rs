//! `.ci/run` and its cache, in a small repository with stand-ins for cargo, rustc and df.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// The gate fails if the tree has a file `planted`, and the shards always fail.
const STAND_INS: &str = r#"
cargo() { echo "$*" >>"$HOME/calls"; [[ ! -e planted && $* != *--due* ]]; }
rustc() { echo "${COMPILER:-1}"; }
df() { echo "${FREE_GIB:-100}"; }
"#;

/// A home folder with a clone in it.
struct Home(PathBuf);

impl Home {
    fn new(name: &str) -> anyhow::Result<Self> {
        let home = Self(Path::new(env!("CARGO_TARGET_TMPDIR")).join("ci-run").join(name));
        let _ = fs::remove_dir_all(&home.0);
        fs::create_dir_all(home.0.join("clone/.ci"))?;

        fs::write(home.0.join("stand-ins"), STAND_INS)?;
        fs::write(home.0.join("clone/.ci/run"), include_str!("../../.ci/run"))?;
        fs::write(home.0.join("clone/.ci/cache.sh"), include_str!("../../.ci/cache.sh"))?;
        fs::write(home.0.join(".gitconfig"), "[user]\nname = test\nemail = test@example.com\n")?;
        assert!(home.succeeds("touch source && git init && git add . && git commit -m first"));
        Ok(home)
    }

    /// Runs commands in the clone. `$CHECKOUT` is the cached checkout.
    fn succeeds(&self, script: &str) -> bool {
        let mut bash = Command::new("bash");
        bash.args(["-c", script]).current_dir(self.0.join("clone")).env_clear();
        bash.env("HOME", &self.0).env("PATH", env::var_os("PATH").unwrap_or_default());
        bash.env("BASH_ENV", self.0.join("stand-ins"))
            .env("CHECKOUT", self.0.join(".cache/ottla-ci/checkout"));

        let output = bash.output().expect("bash starts");
        eprintln!("{script}\n{}", String::from_utf8_lossy(&output.stderr));
        output.status.success()
    }
}

#[test]
fn planted_failure_fails_with_a_cold_a_warm_and_no_cache() -> anyhow::Result<()> {
    let home = Home::new("planted")?;

    assert!(!home.succeeds("touch planted && bash .ci/run"));
    assert!(home.succeeds("rm planted && bash .ci/run"));
    assert!(!home.succeeds("touch planted && git add . && git commit -m second && bash .ci/run"));
    assert!(!home.succeeds("OTTLA_CI_CACHE=/dev/null/cache bash .ci/run"));
    assert!(home.succeeds("git reset --hard HEAD~ && bash .ci/run"));
    assert!(home.succeeds("OTTLA_CI_CACHE=/dev/null/cache bash .ci/run"));
    Ok(())
}

#[test]
fn shards_follow_only_a_run_without_options() -> anyhow::Result<()> {
    let home = Home::new("shards")?;

    assert!(home.succeeds("bash .ci/run --gate && ! grep -e --due ~/calls"));
    assert!(home.succeeds("bash .ci/run && grep -e '--due --minutes' ~/calls"));
    Ok(())
}

#[test]
fn new_clone_keeps_builds_and_file_times_but_nothing_else() -> anyhow::Result<()> {
    let home = Home::new("clone")?;
    assert!(home.succeeds(
        r#"bash .ci/run && cd "$CHECKOUT" && touch target/built stray && stat -c %y source >~/time"#
    ));

    assert!(home.succeeds("git clone . ../fresh && bash ../fresh/.ci/run"));

    assert!(home.succeeds(
        r#"cd "$CHECKOUT" && test -e target/built -a ! -e stray && stat -c %y source | cmp - ~/time"#
    ));
    Ok(())
}

#[test]
fn new_compiler_or_short_disk_empties_the_cache() -> anyhow::Result<()> {
    let home = Home::new("emptied")?;
    for cause in ["COMPILER=2", "FREE_GIB=9"] {
        assert!(home.succeeds(r#"bash .ci/run && touch "$CHECKOUT/target/built""#));

        assert!(home.succeeds(&format!(r#"{cause} bash .ci/run && test ! -e "$CHECKOUT/target/built""#)));
    }
    Ok(())
}

#[test]
fn lock_of_a_killed_git_does_not_disable_the_cache() -> anyhow::Result<()> {
    let home = Home::new("killed")?;
    assert!(home.succeeds(r#"bash .ci/run && touch "$CHECKOUT/.git/index.lock""#));

    assert!(home.succeeds(r#"touch new && bash .ci/run && test -e "$CHECKOUT/new""#));
    Ok(())
}
