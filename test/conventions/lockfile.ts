// SPDX-License-Identifier: Apache-2.0
/** Checks that package-lock.json pins every package by hash and names no registry, which `make setup` relies on. */
import { isDeepStrictEqual } from 'node:util'

type Versions = Readonly<Record<string, string>>
export type PackageJson = Readonly<{
  dependencies?: Versions
  devDependencies?: Versions
  optionalDependencies?: Versions
}>
type LockedPackage = PackageJson & Readonly<{ version?: string; integrity?: string; resolved?: string }>
export type Lockfile = Readonly<{ packages: Readonly<Record<string, LockedPackage>> }>

const DEPENDENCY_KINDS = ['dependencies', 'devDependencies', 'optionalDependencies'] as const
const EXACT_VERSION = /^\d+\.\d+\.\d+(?:-[\w.]+)?$/

/**
 * Returns a message for each package in the lockfile that lacks a SHA-512 hash, has a registry URL, or disagrees with
 * package.json.
 */
export function checkLockfile(manifest: PackageJson, { packages }: Lockfile): string[] {
  const locked = Object.entries(packages).filter(([path]) => path !== '')
  return [
    ...locked
      .filter(([, { integrity }]) => !integrity?.startsWith('sha512-'))
      .map(([path]) => `${path}: no integrity hash (sha512)`),
    ...locked
      .filter(([, { resolved }]) => resolved !== undefined)
      .map(([path]) => `${path}: has a resolved registry URL; remove it`),
    ...DEPENDENCY_KINDS.flatMap((kind) => checkPinnedVersions(manifest[kind] ?? {}, packages)),
    ...DEPENDENCY_KINDS.filter((kind) => !isDeepStrictEqual(manifest[kind] ?? {}, packages['']?.[kind] ?? {})).map(
      (kind) => `${kind} differ from package.json; run npm install --package-lock-only`,
    ),
  ]
}

/**
 * Checks that each dependency has an exact version that matches the lockfile. With a range, two machines could install
 * different versions, and only `npm ci` would detect it.
 */
function checkPinnedVersions(versions: Versions, packages: Lockfile['packages']): string[] {
  return Object.entries(versions).flatMap(([name, version]) => {
    if (!EXACT_VERSION.test(version)) return [`${name}: ${version} is not an exact version`]
    const locked = packages[`node_modules/${name}`]?.version
    return locked === version ? [] : [`${name}: ${version} in package.json, ${locked ?? 'nothing'} in the lockfile`]
  })
}
