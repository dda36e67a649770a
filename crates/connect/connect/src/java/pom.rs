//! The `pom.xml` by which Maven fetches artifacts.

use crate::java::catalog::{Artifact, Coordinates, Packaging};

const ARCHIVE: &str = "<type>tar.gz</type><classifier>plugin</classifier>";

/// The text of a `pom.xml` that depends on these artifacts.
pub fn pom(artifacts: &[Artifact<'_>]) -> String {
    let dependency = |artifact: &Artifact<'_>| {
        let Coordinates { group, artifact: name, version } = artifact.coordinates;
        let kind = if artifact.packaging == Packaging::Archive { ARCHIVE } else { "" };
        let exclusions = artifact.without.map_or_else(String::new, |group| {
            format!(
                "<exclusions><exclusion><groupId>{group}</groupId><artifactId>*</artifactId></exclusion></exclusions>"
            )
        });
        format!(
            "    <dependency><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>{kind}{exclusions}</dependency>\n"
        )
    };
    let dependencies: String = artifacts.iter().map(dependency).collect();
    format!(
        "<project>\n  <modelVersion>4.0.0</modelVersion>\n  <groupId>ottla</groupId>\n  <artifactId>connect</artifactId>\n  \
         <version>1</version>\n  <packaging>pom</packaging>\n  <dependencies>\n{dependencies}  </dependencies>\n</project>\n"
    )
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn archives_exclude_their_dependencies() {
        let coordinates = Coordinates { group: "g", artifact: "a", version: "1" };
        expect![[r#"
            <project>
              <modelVersion>4.0.0</modelVersion>
              <groupId>ottla</groupId>
              <artifactId>connect</artifactId>
              <version>1</version>
              <packaging>pom</packaging>
              <dependencies>
                <dependency><groupId>g</groupId><artifactId>a</artifactId><version>1</version></dependency>
              </dependencies>
            </project>
        "#]]
        .assert_eq(&pom(&[Artifact::jar(coordinates)]));
        assert!(
            pom(&[Artifact::archive(coordinates)]).contains("<classifier>plugin</classifier><exclusions>")
        );
    }
}
