// SPDX-License-Identifier: Apache-2.0
/** Adds the CLI to the output of `make release`: the npm tarball, the single executables and their krew manifest. */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { NPM_TARBALL, packNpmTarball } from '../build/package-cli.ts'
import { CLI_PLATFORMS, formatArchiveName, renderKrewManifest } from './krew-manifest.ts'

/**
 * Writes the files into the directory `release`, and returns warnings. The environment variable EXECUTABLES names a
 * directory with the archives that `make cli` has built on each platform. docs/dev/release.md describes the others.
 */
export async function writeCliArtifacts(release: string): Promise<string[]> {
  const { EXECUTABLES: executables, NPM_PACKAGE: name, REPOSITORY_URL: repositoryUrl } = process.env
  const tarball = await packNpmTarball(join(import.meta.dirname, '../../dist/cli'), { name, repositoryUrl })
  writeFileSync(join(release, NPM_TARBALL), tarball)
  if (!executables) return ['there are no executables and no krew manifest, because EXECUTABLES is not set']

  const built = CLI_PLATFORMS.filter((platform) => existsSync(join(executables, formatArchiveName(platform))))
  const missing = CLI_PLATFORMS.filter((platform) => !built.includes(platform)).map(formatArchiveName)
  if (built.length === 0) throw new Error(`EXECUTABLES: ${executables} has none of ${missing.join(', ')}; run make cli`)

  const archives = built.map((platform) => {
    const content = readFileSync(join(executables, formatArchiveName(platform)))
    writeFileSync(join(release, formatArchiveName(platform)), content)
    return { platform, sha256: createHash('sha256').update(content).digest('hex') }
  })

  writeFileSync(join(release, 'krew.yaml'), renderKrewManifest(archives, repositoryUrl))
  return missing.map((archive) => `${archive} is not in ${executables}, so the release has no such executable`)
}
