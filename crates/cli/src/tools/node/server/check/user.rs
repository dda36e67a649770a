//! Names of the machine's users.

use std::fs;

/// The name of a user, or its number if `/etc/passwd` does not have it.
pub(super) fn name(id: u32) -> String {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    name_in(&users, id).unwrap_or_else(|| id.to_string())
}

fn name_in(users: &str, id: u32) -> Option<String> {
    let fields = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let mut found = fields.filter(|fields| fields.get(2).is_some_and(|field| *field == id.to_string()));
    found.next().map(|fields| fields[0].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_found_by_number() {
        let users = "root:x:0:0:root:/root:/bin/bash\n\nkafka:x:109:115::/var/lib/kafka:/bin/false\n";
        assert_eq!(name_in(users, 109).as_deref(), Some("kafka"));
        assert_eq!(name_in(users, 115), None);
    }
}
