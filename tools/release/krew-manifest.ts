// SPDX-License-Identifier: Apache-2.0
/** Names the archives of the CLI's single executables, and renders the krew plugin manifest that lists them. */
import { stringify } from 'yaml'
import manifest from '../../package.json' with { type: 'json' }

/** An operating system and an architecture, by their names in Go, which krew's selectors use. */
export type CliPlatform = Readonly<{ os: string; arch: string }>
export type ExecutableArchive = Readonly<{ platform: CliPlatform; sha256: string }>

const TAG = `v${manifest.version}`
/** The platforms of a release. Node does not support single executables on Intel Macs. */
export const CLI_PLATFORMS: readonly CliPlatform[] = [
  { os: 'linux', arch: 'amd64' },
  { os: 'linux', arch: 'arm64' },
  { os: 'darwin', arch: 'arm64' },
  { os: 'windows', arch: 'amd64' },
]
const DESCRIPTION = `Shows which node announces each LoadBalancer address, explains why a
Service has none, diagnoses Layer 2 and BGP, and drains nodes. It works
with metallb-ts, which is independent of the MetalLB project.
`

export function getHostPlatform(): CliPlatform {
  return {
    os: process.platform === 'win32' ? 'windows' : process.platform,
    arch: process.arch === 'x64' ? 'amd64' : process.arch,
  }
}

export const formatExecutableName = ({ os }: CliPlatform) => `kubectl-metallb${os === 'windows' ? '.exe' : ''}`
export const formatArchiveName = ({ os, arch }: CliPlatform) => `kubectl-metallb-${TAG}-${os}-${arch}.tar.gz`

/**
 * Renders the manifest. The archives are expected in the GitHub release of `repositoryUrl`. Without that address, the
 * manifest has only their file names, and works with `kubectl krew install --archive`.
 */
export function renderKrewManifest(archives: readonly ExecutableArchive[], repositoryUrl?: string): string {
  const downloads = repositoryUrl ? `${repositoryUrl}/releases/download/${TAG}/` : ''
  return stringify({
    apiVersion: 'krew.googlecontainertools.github.com/v1alpha2',
    kind: 'Plugin',
    metadata: { name: 'metallb' },
    spec: {
      version: TAG,
      homepage: repositoryUrl || undefined,
      shortDescription: 'Inspect and operate the metallb-ts load balancer',
      description: DESCRIPTION,
      platforms: archives.map(({ platform, sha256 }) => ({
        selector: { matchLabels: platform },
        uri: downloads + formatArchiveName(platform),
        sha256,
        bin: formatExecutableName(platform),
      })),
    },
  })
}
