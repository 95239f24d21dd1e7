// SPDX-License-Identifier: Apache-2.0
/** Parses the command-line arguments of `simulate` into a sequence of steps and global options. */

import { splitCommaList } from '../../flags/flag-types.ts'
import { buildObjectKey } from '../../lib/kube-object.ts'
import { METALLB_KINDS } from '../../manifests/validate-against-crd.ts'
import { MATCH_ALL_SELECTOR, type Selector } from '../../model/label-selector.ts'
import type { CompatibilityMode } from '../../model/service/compatibility.ts'
import { type Cidr, parseCidr } from '../../net/prefix.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import { formatObjectName } from './disruption.ts'
import { parseSelectorFlag } from './prune.ts'

/** The flags of `simulate` that apply to all steps, as commander parses them. */
export type SimulateFlags = Readonly<{
  output?: SimulateArguments['output']
  cluster?: boolean
  failOn?: 'disruption'
  allow?: readonly string[]
  selector?: string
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
  steps: readonly Readonly<{ paths: readonly string[]; deletions: readonly string[]; prune: boolean }>[]
  flags: SimulateFlags
  namespace: string | undefined
}>

/** `prune` selects the objects that --prune may delete, and is null without that flag. */
type StepArguments = Readonly<{
  paths: readonly string[]
  deletions: readonly ObjectDeletion[]
  prune: Selector | null
}>

/**
 * An object named by the `--delete` flag of `simulate`. `key` is the object key as defined in lib/kube-object.ts, and
 * `text` is the flag value as typed.
 */
export type ObjectDeletion = Readonly<{ key: string; text: string }>

export type SimulateArguments = Readonly<{
  /** The steps in order. The first step has no deletions, and with --cluster no paths either. */
  steps: readonly StepArguments[]
  output: 'json' | 'table' | 'markdown'
  /** It is null without --fail-on. `allowances` has the values of --allow, as `formatObjectName` writes them. */
  gate: Readonly<{ allowances: ReadonlySet<string> }> | null
  /** Nodes with a running speaker, or null for all Nodes. */
  speakers: readonly string[] | null
  interfaces: ReadonlyMap<string, ReadonlySet<string>>
  networks: ReadonlyMap<string, readonly Cidr[]>
  namespace: string | undefined
  classes: readonly string[]
  compatibility: readonly CompatibilityMode[]
  /** Value of --ignore-exclude-lb. If null, the flag was not given and the behavior is inferred from the Nodes. */
  ignoreExcludeLabel: boolean | null
  prefersReady: boolean
}>

/** Validates the command line of `simulate`. Throws a usage error that describes the invalid argument. */
export function parseSimulateArguments({ steps: texts, flags, namespace }: SimulateCommandLine): SimulateArguments {
  const steps = parseSteps(texts, flags)
  if (flags.allow && !flags.failOn) throw createUsageError('--allow needs --fail-on disruption')

  const judgesChange = flags.failOn !== undefined || flags.output === 'markdown'
  if (judgesChange && steps.length < 2) {
    throw createUsageError(`${flags.failOn ? '--fail-on' : '-o markdown'} needs a change. Name its files after --then`)
  }

  return {
    steps,
    output: flags.output ?? (process.stdout.isTTY ? 'table' : 'json'),
    gate: flags.failOn ? { allowances: parseAllowances(flags.allow ?? []) } : null,
    speakers: flags.speakers ?? null,
    interfaces: parsePerNodeFlag('--interfaces', flags.interfaces ?? [], 'eth0,eth1'),
    networks: parseNetworks(flags.networks ?? []),
    namespace,
    classes: flags.lbClass ?? [],
    compatibility: flags.compatibility ?? [],
    ignoreExcludeLabel: flags.ignoreExcludeLb === undefined ? null : flags.ignoreExcludeLb === 'true',
    prefersReady: flags.preferReadyEndpoints === 'true',
  }
}

function parseSteps(texts: SimulateCommandLine['steps'], flags: SimulateFlags): readonly StepArguments[] {
  // With --cluster, paths before the first --then are a change already, as for `check`.
  const isFirstAChange = flags.cluster && texts[0]?.paths.length !== 0
  const [first, ...later] = isFirstAChange ? [{ paths: [], deletions: [], prune: false }, ...texts] : texts
  if (!first || (first.paths.length === 0 && !flags.cluster)) throw createUsageError("missing required argument 'path'")
  if (first.deletions.length > 0) throw createUsageError('--delete must follow a --then')
  if (later.some(({ paths, deletions }) => paths.length + deletions.length === 0)) {
    throw createUsageError(
      '--then needs a change to simulate. After it, name a file or a directory ("-" reads stdin), or pass --delete',
    )
  }

  const stdinPaths = texts.flatMap(({ paths }) => paths).filter((path) => path === '-')
  if (stdinPaths.length > 1) throw createUsageError('"-" (stdin) may be specified only once')

  // Before the first --then, --prune applies to every step that has files.
  const selector = flags.selector === undefined ? MATCH_ALL_SELECTOR : parseSelectorFlag(flags.selector)
  const changes = later.map(({ paths, deletions, prune }) => ({
    paths,
    deletions: deletions.map(parseDeletion),
    prune: (prune || first.prune) && paths.length > 0 ? selector : null,
  }))

  const prunes = changes.some(({ prune }) => prune)
  if (!prunes && texts.some(({ prune }) => prune)) throw createUsageError('--prune needs files after --then')
  if (!prunes && flags.selector !== undefined) throw createUsageError('--selector needs --prune')
  return [{ paths: first.paths, deletions: [], prune: null }, ...changes]
}

const CLUSTER_SCOPED_KINDS: ReadonlySet<string> = new Set(['Node', 'Namespace'])
const NAMESPACED_KINDS: ReadonlySet<string> = new Set([
  'Service',
  'EndpointSlice',
  'Secret',
  'ConfigMap',
  ...METALLB_KINDS,
])

/** Parses the values of --allow. Each may list several objects, or none, so that CI can pass a variable. */
function parseAllowances(texts: readonly string[]): ReadonlySet<string> {
  const names = texts.flatMap((text) => text.split(/[\s,]+/)).filter((name) => name !== '')
  return new Set(
    names.map((text) => {
      const [kind = '', ...rest] = text.split('/')
      const [name = '', namespace = ''] = rest.toReversed()
      const isValid =
        kind === 'Service' ? rest.length === 2 : NAMESPACED_KINDS.has(kind) && [1, 2].includes(rest.length)
      if (isValid && !rest.includes('')) return formatObjectName({ kind, namespace, name })

      throw createUsageError(
        `--allow ${text}: expected Service/NAMESPACE/NAME, IPAddressPool/NAME, BGPPeer/NAME or Secret/NAME`,
      )
    }),
  )
}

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
