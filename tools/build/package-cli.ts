// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make cli`: packages the CLI in build/cli/ as an npm tarball, and as a single executable for the platform
 * on which it runs. The executable is a copy of the running Node, so each platform builds its own. This file runs on
 * Linux, macOS and Windows, and therefore calls no shell and no tar.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { pack } from 'tar-stream'
import manifest from '../../package.json' with { type: 'json' }
import { getErrorMessage } from '../../src/lib/errors.ts'
import { formatArchiveName, formatExecutableName, getHostPlatform } from '../release/krew-manifest.ts'
import { buildCliBundle, CLI_EXECUTABLES } from './bundle.ts'

/** `name` is the name of the package in npm. `repositoryUrl` is the web address of the repository, if it has one. */
export type NpmPackageOptions = Readonly<{ name?: string | undefined; repositoryUrl?: string | undefined }>
type ArchiveEntry = Readonly<{ name: string; content: Buffer | string; isExecutable?: boolean }>

const ROOT = join(import.meta.dirname, '../..')
export const CLI_OUTPUT_DIRECTORY = join(ROOT, 'build/cli')
export const NPM_TARBALL = `metallb-cli-${manifest.version}.tgz`
/** The flags of tools/build/compile-bundle. They are repeated here, because that script cannot run on Windows. */
const REPRODUCIBLE_CACHE_FLAGS = [
  '--hash-seed=1',
  '--random-seed=1',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-heap-size=512',
]
const LICENSE_FILES = ['LICENSE', 'third-party-licenses.txt']
const NPM_README = `# The metallb-ts CLI

This package installs the kubectl plugin \`kubectl metallb\`, its shell completion, and the same program as \`metallb\`.
It inspects and operates metallb-ts, a load balancer for bare-metal Kubernetes that is independent of the MetalLB
project. Run \`kubectl metallb --help\` for the commands.
`

/** Returns the npm tarball of the CLI bundle in the directory `cli`. It has no dependencies and no install scripts. */
export async function packNpmTarball(cli: string, { name, repositoryUrl }: NpmPackageOptions = {}): Promise<Buffer> {
  const bin = Object.fromEntries(CLI_EXECUTABLES.map((command) => [command, `${command}.cjs`]))
  const metadata = {
    name: name || manifest.name,
    version: manifest.version,
    description: 'The CLI and kubectl plugin of metallb-ts, a load balancer for bare-metal Kubernetes',
    license: manifest.license,
    ...(repositoryUrl && { repository: { type: 'git', url: `git+${repositoryUrl}.git` } }),
    engines: { node: manifest.engines.node },
    bin,
  }

  const entries: ArchiveEntry[] = [
    { name: 'package.json', content: `${JSON.stringify(metadata, null, 2)}\n` },
    { name: 'README.md', content: NPM_README },
    ...readdirSync(cli)
      .toSorted()
      .map((file) => ({ ...readEntry(cli, file), isExecutable: Object.values(bin).includes(file) })),
  ]

  return await createArchive(entries.map((entry) => ({ ...entry, name: `package/${entry.name}` })))
}

/** Embeds the CLI bundle in a copy of the running Node, at `executable` (Node's "Single executable applications"). */
function buildExecutable(cli: string, executable: string): void {
  const config = `${executable}.json`
  const assets = Object.fromEntries(readdirSync(cli).map((file) => [file, join(cli, file)]))

  // Only the Node that has made a code cache can use it, so the npm tarball has none.
  run(process.execPath, ...REPRODUCIBLE_CACHE_FLAGS, 'tools/build/code-cache.cjs', dirname(cli))
  for (const cache of ['cli.cache', 'status.cache']) assets[cache] = join(cli, '..', cache)

  // The executable contains the path of the entry point, which is relative so that the checkout's location does not matter.
  const settings = {
    main: 'tools/build/executable-main.cjs',
    output: executable,
    assets,
    // See bin/metallb.
    execArgv: [
      '--min-semi-space-size=64',
      '--max-semi-space-size=64',
      '--no-parallel-scavenge',
      '--use-openssl-ca',
      '--no-use-system-ca',
      '--no-use-bundled-ca',
    ],
    disableExperimentalSEAWarning: true,
  }

  writeFileSync(config, JSON.stringify(settings))
  run(process.execPath, '--build-sea', config)

  // Apple silicon runs no unsigned program. An ad hoc signature needs no certificate.
  if (process.platform === 'darwin') run('codesign', '--sign', '-', executable)
}

function run(program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { cwd: ROOT, stdio: 'pipe' })
}

/** Node's licence is next to the binary on Windows, and one directory above it elsewhere. */
function readNodeLicense(): Buffer {
  const candidates = ['LICENSE', '../LICENSE'].map((path) => join(dirname(process.execPath), path))
  const found = candidates.find((path) => existsSync(path))
  if (!found) throw new Error(`Node's licence is not at ${candidates.join(' or ')}; use an official build of Node`)
  return readFileSync(found)
}

function readEntry(directory: string, name: string): ArchiveEntry {
  return { name, content: readFileSync(join(directory, name)) }
}

/** Returns a tar.gz archive that does not depend on time, user or umask. */
async function createArchive(entries: readonly ArchiveEntry[]): Promise<Buffer> {
  const archive = pack()
  for (const { name, content, isExecutable } of entries) {
    archive.entry({ name, mode: isExecutable ? 0o755 : 0o644, mtime: new Date(0) }, content)
  }
  archive.finalize()
  return gzipSync(await buffer(archive))
}

function writeOutput(name: string, content: Buffer): void {
  writeFileSync(join(CLI_OUTPUT_DIRECTORY, name), content)
  process.stdout.write(`wrote build/cli/${name}\n`)
}

async function main(): Promise<void> {
  const platform = getHostPlatform()
  const work = join(ROOT, 'build/cli-work')
  const cli = join(work, 'cli')

  for (const directory of [CLI_OUTPUT_DIRECTORY, work]) {
    rmSync(directory, { recursive: true, force: true })
    mkdirSync(directory, { recursive: true })
  }

  try {
    await buildCliBundle(cli)
    writeOutput(NPM_TARBALL, await packNpmTarball(cli))

    const executable = formatExecutableName(platform)
    buildExecutable(cli, join(work, executable))
    const entries = [
      { ...readEntry(work, executable), isExecutable: true },
      ...LICENSE_FILES.map((file) => readEntry(cli, file)),
      { name: 'node-license.txt', content: readNodeLicense() },
    ]
    writeOutput(formatArchiveName(platform), await createArchive(entries))
  } finally {
    rmSync(work, { recursive: true })
  }
}

if (import.meta.main) {
  await main().catch((error: unknown) => {
    process.stderr.write(`cli: ${getErrorMessage(error)}\n`)
    process.exitCode = 1
  })
}
