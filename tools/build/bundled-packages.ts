// SPDX-License-Identifier: Apache-2.0
/** Lists the npm packages that esbuild put into a bundle, for the licence notices and the SBOM. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Metafile } from 'esbuild'

export type BundledPackage = Readonly<{ name: string; version: string; license: string; licenseText: string }>

const ROOT = join(import.meta.dirname, '../..')
const PACKAGE_DIRECTORY = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/
const NOTICE_FILE = /^(?:licen[cs]e|copying|notice)/i

/** Returns the packages that contribute code to the outputs, including transitive dependencies, sorted by name. */
export function listBundledPackages(metafiles: readonly Metafile[]): BundledPackage[] {
  const directories = metafiles
    .flatMap(({ outputs }) => Object.values(outputs))
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0)
    .flatMap(([path]) => PACKAGE_DIRECTORY.exec(path)?.[0] ?? [])

  const packages = [...new Set(directories)].map((directory) => readPackage(join(ROOT, directory)))
  const unique = new Map(packages.map((found) => [`${found.name} ${found.version}`, found]))
  return [...unique].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, found]) => found)
}

/** Formats the copyright and licence notices that must accompany a copy of the packages. */
export function formatLicenseNotices(packages: readonly BundledPackage[]): string {
  return packages
    .map(({ name, version, license, licenseText }) => `=== ${name} ${version} (${license}) ===\n\n${licenseText}\n`)
    .join('\n')
}

function readPackage(directory: string): BundledPackage {
  const manifest: { name: string; version: string; license?: string } = JSON.parse(
    readFileSync(join(directory, 'package.json'), 'utf8'),
  )
  const texts = readdirSync(directory)
    .filter((file) => NOTICE_FILE.test(file))
    .toSorted()
    .map((file) => readFileSync(join(directory, file), 'utf8').trim())

  const { name, version, license = 'see the text' } = manifest
  if (texts.length === 0 && manifest.license === undefined) throw new Error(`the package ${name} has no licence`)
  return { name, version, license, licenseText: texts.join('\n\n') || 'The package contains no licence file.' }
}
