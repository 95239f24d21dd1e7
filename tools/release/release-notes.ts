// SPDX-License-Identifier: Apache-2.0
/** Extracts the release notes of one version from CHANGELOG.md. */

/**
 * Returns the body of the changelog section for a version, such as `## 1.2.0 - 2027-01-31`, or undefined if it is
 * missing or empty.
 */
export function extractReleaseNotes(changelog: string, version: string): string | undefined {
  const sections = changelog.split(/^## /m).slice(1)
  const section = sections.find((text) => parseHeadingVersion(text) === version)
  return section?.slice(section.indexOf('\n')).trim() || undefined
}

/** Returns the first word of a section's heading, without the brackets of a heading such as `[1.2.0]`. */
function parseHeadingVersion(section: string): string | undefined {
  const [firstWord] = section.split(/[\s\]]/, 1)
  return firstWord?.replace(/^\[/, '')
}
