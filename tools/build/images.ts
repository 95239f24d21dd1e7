// SPDX-License-Identifier: Apache-2.0
/** Names the images that the Dockerfile defines, and their platforms. */
import manifest from '../../package.json' with { type: 'json' }

export const VERSION = `v${manifest.version}`
/** Default image repository, for images that are loaded locally instead of pulled from a registry. */
export const LOCAL_REPOSITORY = 'localhost/metallb-ts'
export const IMAGE_NAMES = ['controller', 'speaker'] as const
/** The images' architectures, by their names in OCI. */
export const ARCHITECTURES = ['amd64', 'arm64'] as const
export type Architecture = (typeof ARCHITECTURES)[number]

/** Returns the image architecture of this machine. Throws if it is unsupported. */
export function getHostArchitecture(): Architecture {
  if (process.arch === 'x64') return 'amd64'
  if (process.arch === 'arm64') return 'arm64'
  throw new Error(`there are no images for the architecture ${process.arch}; use an x86-64 or arm64 machine`)
}
