// SPDX-License-Identifier: Apache-2.0
const LICENSE_HEADER = 'SPDX-License-Identifier: Apache-2.0'

/**
 * Checks that a source file in any language has the SPDX license identifier on its first line, or directly after the
 * shebang.
 */
export function checkLicenseHeader(_path: string, source: string): string[] {
  const [first = '', second = ''] = source.split('\n')
  return (first.startsWith('#!') ? second : first).includes(LICENSE_HEADER)
    ? []
    : [`does not begin with ${LICENSE_HEADER}`]
}

/** Patterns of paths and registry URLs that exist only on one machine or inside one company. */
const MACHINE_SPECIFIC_PATTERNS: readonly RegExp[] = [
  /(?<![\w.~-])\/(?:home|root|work|workspace|Users|mnt)\/[\w.-]+/,
  /https?:\/\/[^\s"')]*\b(?:registry|artifactory|verdaccio|nexus|npmjs|yarnpkg)\b/i,
]

/**
 * Checks that a tracked text file contains no machine-specific path or registry URL, so that a checkout works in any
 * location.
 */
export function checkMachineSpecificPaths(_path: string, source: string): string[] {
  return MACHINE_SPECIFIC_PATTERNS.flatMap((pattern) => {
    const found = pattern.exec(source)
    return found ? [`contains ${found[0]}, which does not exist on other machines`] : []
  })
}
