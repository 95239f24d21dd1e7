// SPDX-License-Identifier: Apache-2.0
/** Reads the settings that differ between the hosts of the site, so that a fork needs to edit no file. */

/** `base` starts and ends with a slash. `repositoryUrl` has no final slash, and is null if it is unknown. */
export type SiteSettings = Readonly<{ base: string; repositoryUrl: string | null }>

/** Parses DOCS_BASE and DOCS_REPOSITORY_URL. Both may be empty. Throws if one of them is invalid. */
export function parseSiteSettings(env: Readonly<Record<string, string | undefined>>): SiteSettings {
  const { DOCS_BASE: base = '', DOCS_REPOSITORY_URL: url = '' } = env
  if (!/^[\w./~-]*$/.test(base)) throw new Error(`DOCS_BASE is "${base}"; expected a path such as /metallb-ts/`)
  if (url !== '' && !/^https?:\/\/[^\s"]+$/.test(url)) {
    throw new Error(`DOCS_REPOSITORY_URL is "${url}"; expected the repository's web address, starting with https://`)
  }
  return { base: `/${base}/`.replaceAll(/\/+/g, '/'), repositoryUrl: url.replace(/(?:\.git)?\/*$/, '') || null }
}
