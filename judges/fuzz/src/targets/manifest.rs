//! The YAML files of `ottla apply`.

use ottla_manifest::{Folder, PROJECT_FILE, Section, Selection};

use crate::Target;

pub(super) const TARGET: Target = Target::new("manifest", run, seeds);

fn seeds() -> Vec<Vec<u8>> {
    let files = [
        "name: shop\nvariables: {count: 3}\nenvironments:\n  production: {count: 12}\ntopics:\n- name: orders\n  partitions: ${var.count}\n",
        "name: a\ntopics:\n  - name: a\n    settings: &usual {retention.ms: 7d}\n  - name: b\n    settings:\n      <<: *usual\n",
        "name: a\nboards:\n- name: b\n  tiles:\n  - title: 'x: y'\n    sql: |-\n      select $${var.x}\n    wide: true\n",
        "name: a\nwebhooks:\n- {name: w, topic: t, secret: \"${secret.W}\"}\nacls:\n- principal: User:a\n  allow: [Read]\n  topic: t\n",
    ];
    files.map(|file| file.as_bytes().to_vec()).into()
}

/// Each object must have a place in the file.
fn run(input: &[u8]) {
    let Ok(text) = str::from_utf8(input) else { return };
    let (folder, _) =
        Folder::read(&[(PROJECT_FILE.to_owned(), text.to_owned())].into(), &Selection::default());

    for entry in Section::ALL.into_iter().flat_map(|section| folder.entries(section)) {
        assert!(entry.place.to_string().starts_with(PROJECT_FILE), "{}", entry.place);
    }
}
