// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the documentation lists exactly the RBAC permissions that the manifests grant, and every Event reason.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { ACCESS_EVENT_REASON, ACCESS_RESTORED_REASON } from '../../src/findings/access-problems.ts'
import { GOSSIP_BLOCKED_CODES } from '../../src/findings/catalogue.ts'
import { convertCodeToApiReason } from '../../src/lib/event-condition-reason.ts'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

type PolicyRule = Readonly<{
  apiGroups: readonly string[]
  resources: readonly string[]
  verbs: readonly string[]
  resourceNames?: readonly string[]
}>
type Role = Readonly<{ kind: string; metadata: Readonly<{ name: string }>; rules: readonly PolicyRule[] }>

/**
 * Subject column for roles whose name does not identify the component. `reader` is the ServiceAccount that remote
 * clusters use.
 */
const SUBJECT_BY_ROLE: Readonly<Record<string, string>> = { 'pod-lister': 'both', 'metallb-fleet-reader': 'reader' }

/** The roles for users, which docs/guides/install-cli.md describes and src/cli/cluster/roles.test.ts checks. */
const USER_ROLES: ReadonlySet<string> = new Set(['metallb-viewer', 'metallb-operator', 'metallb-aggregate-to-view'])

/** Formats a policy rule as a row of the RBAC table. */
function formatRbacRow({ kind, metadata }: Role, { apiGroups, resources, verbs, resourceNames }: PolicyRule): string {
  const subject = SUBJECT_BY_ROLE[metadata.name] ?? metadata.name.replace('metallb-system:', '')
  const resourceNamesWithGroup = apiGroups.flatMap((group) =>
    resources.map((one) => `\`${group === '' ? one : `${one}.${group}`}\``),
  )
  const named = resourceNames ? ` named \`${resourceNames.join('`, `')}\`` : ''
  return `| ${subject} | ${kind === 'Role' ? 'namespace' : 'cluster'} | ${verbs.join(', ')} | ${resourceNamesWithGroup.join(', ')}${named} |`
}

test('the RBAC table in docs/reference/components.md matches the permissions that the manifests grant', () => {
  const manifests = ['metallb-native.yaml', 'fleet/fleet.yaml'].map((file) => readRepoFile(`deploy/manifests/${file}`))
  const documents = manifests.flatMap((text) => parseAllDocuments(text)).map((one): Role => one.toJS())
  const roles = documents.filter(
    ({ kind, metadata }) => (kind === 'Role' || kind === 'ClusterRole') && !USER_ROLES.has(metadata.name),
  )
  const granted = roles.flatMap((role) => role.rules.map((rule) => formatRbacRow(role, rule)))
  const rows = readRepoFile('docs/reference/components.md').matchAll(
    /^(\| \w+ \| (?:cluster|namespace) \| .+? \|) (.+) \|$/gm,
  )
  // A row lists all rules with the same verbs, separated by semicolons.
  const listed = [...rows].flatMap(([, start, rules = '']) => rules.split('; ').map((rule) => `${start} ${rule} |`))
  assert.deepEqual(listed.toSorted(), granted.toSorted())
})

const EVENT_REASON =
  /create(?:Normal|Warning|Error)Event\(\s*'([^']+)'|type: '(?:Normal|Warning)',\s+reason: '([^']+)'/g

test('docs/reference/events.md lists exactly the Event reasons that the sources emit', () => {
  const sources = listRepoFiles().filter((path) => /^src\/.*\.ts$/.test(path) && !path.endsWith('.test.ts'))
  const emitted = sources.flatMap((path) =>
    [...readRepoFile(path).matchAll(EVENT_REASON)].map(([, one = '', other = '']) => one || other),
  )
  const [, table = ''] =
    /^\| reason \| object \| description \|\n(?:.*\n)((?:\|.*\n)+)/m.exec(readRepoFile('docs/reference/events.md')) ??
    []
  const listed = table.split('\n').flatMap((line) => {
    const [, first = ''] = line.split('|')
    return [...first.matchAll(/`([^`]+)`/g)].map(([, reason = '']) => reason)
  })
  assert.deepEqual(
    listed.toSorted((a, b) => a.localeCompare(b)),
    [...new Set([...emitted, ...GOSSIP_BLOCKED_CODES, ACCESS_EVENT_REASON, ACCESS_RESTORED_REASON])]
      .map(convertCodeToApiReason)
      .toSorted((a, b) => a.localeCompare(b)),
  )
})
