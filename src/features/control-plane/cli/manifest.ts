// SPDX-License-Identifier: Apache-2.0
/** Implements `control-plane manifest`, which prints the static Pod that provides the API server's VIP. */
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { CommandIo } from '../../../cli/command-context.ts'
import { createUsageError, EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { getErrorCode, OperationalError } from '../../../lib/errors.ts'
import { formatYaml } from '../../../manifests/format-yaml.ts'
import { type ControlPlaneSettings, parseControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { buildStaticPod, type HostPorts } from './static-pod.ts'

export type ManifestOptions = Readonly<{
  address?: string
  peers?: readonly string[]
  ports?: readonly string[]
  migrate?: boolean
  file?: string
  registry: string
  tag: string
  image?: string
  memberlistPort: number
  bfdPort: number
  proxyPort: number
  metricsPort: number
  healthPort: number
  logLevel: string
}>

const HEADER =
  '# Provides a virtual IP for the Kubernetes API server. Written by "metallb control-plane manifest".\n' +
  '# Use the same file on every control-plane node. The key is not part of it: see "metallb control-plane key".\n'
/** An image reference: an optional host, a repository in lower case, and an optional tag and digest. */
const IMAGE_REFERENCE =
  /^(?:(?:[A-Za-z\d][\w.-]*|\[[\da-f:]+\])(?::\d+)?\/)?[a-z\d][a-z\d._-]*(?:\/[a-z\d][a-z\d._-]*)*(?::\w[\w.-]{0,127})?(?:@sha256:[\da-f]{64})?$/

/**
 * Prints the manifest, or writes it to `options.file`. If an option is invalid or the file cannot be written, it prints
 * nothing and throws an OperationalError.
 */
export function runManifest(io: CommandIo, options: ManifestOptions): number {
  const manifest = formatManifest(options)

  if (options.file === undefined) {
    io.write(manifest)
  } else {
    replaceFile(options.file, manifest)
    io.print(`Wrote ${options.file}.`)
  }
  return EXIT_CODE.ok
}

/** Returns the static Pod as YAML. Throws a usage error for invalid options. */
function formatManifest(options: ManifestOptions): string {
  const { address = '', peers = [], ports = ['6443'], migrate = false, logLevel } = options
  const parsed = parseControlPlaneSettings({ address, peers, ports })
  if (!parsed.ok) throw createUsageError(parsed.message)

  const { settings } = parsed
  const hostPorts = {
    memberlist: options.memberlistPort,
    bfd: options.bfdPort,
    proxy: options.proxyPort,
    metrics: options.metricsPort,
    health: options.healthPort,
  }

  requireDistinctPorts(hostPorts, settings)
  const pod = buildStaticPod({ settings, migrate, hostPorts, logLevel, image: selectImage(options) })
  return HEADER + formatYaml(pod)
}

function selectImage(options: ManifestOptions): string {
  const image = options.image ?? `${options.registry.replace(/\/$/, '')}/metallb-ts/speaker:${options.tag}`

  if (IMAGE_REFERENCE.test(image)) return image

  const flags = options.image === undefined ? '--registry and --tag' : '--image'
  throw createUsageError(
    `${flags}: ${JSON.stringify(image.slice(0, 200))} is not an image; ` +
      'expected a name such as registry.example.org/metallb-ts/speaker:v1.0.0',
  )
}

/** Rejects host ports that the daemon could never open, or that it would take from the API server. */
function requireDistinctPorts(hostPorts: HostPorts, { ports }: ControlPlaneSettings): void {
  if (hostPorts.bfd === hostPorts.memberlist) {
    throw createUsageError(`--bfd-port and --memberlist-port both use UDP port ${hostPorts.bfd}; change one of them`)
  }

  const flagByPort = new Map(ports.map(({ targetPort }) => [targetPort, '--ports']))
  const listeners = [
    { flag: '--memberlist-port', port: hostPorts.memberlist },
    { flag: '--metrics-port', port: hostPorts.metrics },
    { flag: '--health-port', port: hostPorts.health },
    // There is one proxy for each port of the VIP, and the proxies listen on consecutive ports.
    ...ports.map((_, index) => ({ flag: '--proxy-port', port: hostPorts.proxy + index })),
  ]

  for (const { flag, port } of listeners) {
    const other = flagByPort.get(port)
    if (other) throw createUsageError(`${flag} and ${other} both use TCP port ${port} of the node; change one of them`)
    flagByPort.set(port, flag)
  }
}

/**
 * Replaces a file in one step, by renaming a temporary file. The name of the temporary file starts with a dot. The
 * kubelet ignores such files, so it never reads half a Pod.
 */
function replaceFile(path: string, text: string): void {
  const temporary = join(dirname(path), `.${basename(path)}.${process.pid}`)
  let isCreated = false

  try {
    writeFileSync(temporary, text, { mode: 0o600, flag: 'wx', flush: true })
    isCreated = true
    renameSync(temporary, path)
  } catch (error) {
    if (isCreated) rmSync(temporary, { force: true })

    const code = getErrorCode(error)
    const advice = code === 'EACCES' ? 'run the command as root' : 'expected a file in an existing, writable directory'
    throw new OperationalError({ code: 'unwritableFile' }, `--file: cannot write ${path} (${code}); ${advice}`)
  }
}
