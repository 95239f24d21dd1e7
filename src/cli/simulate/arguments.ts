// SPDX-License-Identifier: Apache-2.0
/** Parses the command-line arguments of `simulate` into a sequence of steps and global options. */

import { splitCommaList } from '../../flags/flag-types.ts'
import { buildObjectKey } from '../../lib/kube-object.ts'
import { METALLB_KINDS } from '../../manifests/validate-against-crd.ts'
import type { CompatibilityMode } from '../../model/service/compatibility.ts'
import { type Cidr, parseCidr } from '../../net/prefix.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import { DEFAULT_METALLB_NAMESPACE } from '../load-manifests.ts'

/** The flags of `simulate` that apply to all steps, as commander parses them. */
export type SimulateFlags = Readonly<{
  output?: 'json' | 'table'
  speakers?: readonly string[]
  interfaces?: readonly string[]
  networks?: readonly string[]
  lbClass?: readonly string[]
  compatibility?: readonly CompatibilityMode[]
  ignoreExcludeLb?: 'true' | 'false'
  preferReadyEndpoints: 'true' | 'false'
}>

/** The command line of `simulate`, split into steps but not yet validated. */
export type SimulateCommandLine = Readonly<{
  steps: readonly Readonly<{ paths: readonly string[]; deletions: readonly string[] }>[]
  flags: SimulateFlags
  namespace: string | undefined
}>

type StepArguments = Readonly<{ paths: readonly string[]; deletions: readonly ObjectDeletion[] }>

/**
 * An object named by the `--delete` flag of `simulate`. `key` is the object key as defined in lib/kube-object.ts, and
 * `text` is the flag value as typed.
 */
export type ObjectDeletion = Readonly<{ key: string; text: string }>

export type SimulateArguments = Readonly<{
  /** The steps in order. The first step has no deletions. */
  steps: readonly StepArguments[]
  output: 'json' | 'table'
  /** Nodes with a running speaker, or null for all Nodes. */
  speakers: readonly string[] | null
  interfaces: ReadonlyMap<string, ReadonlySet<string>>
  networks: ReadonlyMap<string, readonly Cidr[]>
  namespace: string
  classes: readonly string[]
  compatibility: readonly CompatibilityMode[]
  /** Value of --ignore-exclude-lb. If null, the flag was not given and the behavior is inferred from the Nodes. */
  ignoreExcludeLabel: boolean | null
  prefersReady: boolean
}>

/** Validates the command line of `simulate`. Throws a usage error that describes the invalid argument. */
export function parseSimulateArguments({ steps: texts, flags, namespace }: SimulateCommandLine): SimulateArguments {
  const steps = texts.map(({ paths, deletions }) => ({ paths, deletions: deletions.map(parseDeletion) }))
  const [first, ...later] = steps
  if (first?.deletions.length) throw createUsageError('--delete must follow a --then')
  if (later.some(({ paths, deletions }) => paths.length + deletions.length === 0)) {
    throw createUsageError(
      '--then needs a change to simulate. After it, name a file or a directory ("-" reads stdin), or pass --delete',
    )
  }

  const stdinPaths = steps.flatMap(({ paths }) => paths).filter((path) => path === '-')
  if (stdinPaths.length > 1) {
    throw createUsageError('"-" (stdin) may be specified only once')
  }

  return {
    steps,
    output: flags.output ?? (process.stdout.isTTY ? 'table' : 'json'),
    speakers: flags.speakers ?? null,
    interfaces: parsePerNodeFlag('--interfaces', flags.interfaces ?? [], 'eth0,eth1'),
    networks: parseNetworks(flags.networks ?? []),
    namespace: namespace ?? DEFAULT_METALLB_NAMESPACE,
    classes: flags.lbClass ?? [],
    compatibility: flags.compatibility ?? [],
    ignoreExcludeLabel: flags.ignoreExcludeLb === undefined ? null : flags.ignoreExcludeLb === 'true',
    prefersReady: flags.preferReadyEndpoints === 'true',
  }
}

const CLUSTER_SCOPED_KINDS: ReadonlySet<string> = new Set(['Node', 'Namespace'])
const NAMESPACED_KINDS: ReadonlySet<string> = new Set([
  'Service',
  'EndpointSlice',
  'Secret',
  'ConfigMap',
  ...METALLB_KINDS,
])

function parseDeletion(text: string): ObjectDeletion {
  const [kind = '', ...rest] = text.split('/')
  const isClusterScoped = CLUSTER_SCOPED_KINDS.has(kind)
  if (!isClusterScoped && !NAMESPACED_KINDS.has(kind)) {
    const kinds = [...NAMESPACED_KINDS, ...CLUSTER_SCOPED_KINDS].join(', ')
    throw createUsageError(`--delete ${text}: unsupported kind "${kind}"; expected one of: ${kinds}`)
  }

  const expectedForm = isClusterScoped ? `${kind}/NAME` : `${kind}/NAMESPACE/NAME`
  const expectedParts = isClusterScoped ? 1 : 2
  if (rest.length !== expectedParts || rest.includes('')) {
    throw createUsageError(`--delete ${text}: expected ${expectedForm}`)
  }

  const [namespace = '', name = ''] = isClusterScoped ? ['', ...rest] : rest
  return { key: buildObjectKey(kind, namespace, name), text }
}

/** Parses the values of a flag of the form `NODE=a,b`. Values for a repeated node are combined. */
function parsePerNodeFlag(
  flag: string,
  texts: readonly string[],
  example: string,
): ReadonlyMap<string, ReadonlySet<string>> {
  const valuesByNode = new Map<string, ReadonlySet<string>>()
  for (const text of texts) {
    const equals = text.indexOf('=')
    if (equals < 1) throw createUsageError(`${flag} ${text}: expected NODE=${example}`)

    const node = text.slice(0, equals)
    const earlierValues = valuesByNode.get(node) ?? []
    const values = splitCommaList(text.slice(equals + 1))
    valuesByNode.set(node, new Set([...earlierValues, ...values]))
  }
  return valuesByNode
}

function parseNetworks(texts: readonly string[]): ReadonlyMap<string, readonly Cidr[]> {
  const example = '192.0.2.0/24,2001:db8::/64'
  const parseNetwork = (text: string): Cidr => {
    const network = parseCidr(text)
    if (!network) throw createUsageError(`--networks: invalid CIDR "${text}"; expected NODE=${example}`)
    return network
  }

  const textsByNode = parsePerNodeFlag('--networks', texts, example)
  return new Map([...textsByNode].map(([node, cidrs]) => [node, [...cidrs].map(parseNetwork)]))
}
