// SPDX-License-Identifier: Apache-2.0
/**
 * Removes each CRD, RBAC permission and binding of the chart in turn. `status` and `doctor` must name it and exit 1,
 * before and after a restart of the affected daemons, and `status` must exit 0 again after the repair. Only one case of
 * each kind runs unless METALLB_ACCESS_MATRIX is `full`, or `fleet` for the cases of the fleet controller.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { DAEMON_TITLES } from '../../../../src/findings/access-problems.ts'
import { formatRequiredPermission } from '../../../../src/kube/self-access-review.ts'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import {
  isOptionalPermission,
  listGrantedPermissions,
  type RbacPermission,
} from '../../../framework/apiserver/rbac-audit.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import {
  AccessFixture,
  CONFIGURATION,
  DAEMONS,
  type Daemon,
  HAS_FLEET,
  INSTALLED,
  type StatusResult,
} from './missing-access-fixture.ts'

type Removal = Readonly<{
  name: string
  /** The objects to apply for the repair. The first is the one that is removed, or replaced by `replacement`. */
  originals: readonly [Manifest, ...Manifest[]]
  replacement?: Manifest
  /** The daemons that must notice the removal. */
  daemons: readonly Daemon[]
  /** Returns the pattern that an error about this daemon must match. */
  buildPattern(daemon: Daemon): RegExp
}>

const CRDS_PATH = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const DEFAULT_CASES: ReadonlySet<string> = new Set([
  'the CRD ipaddresspools.metallb.io',
  'watch services cluster-wide from the ClusterRole metallb-system:speaker',
  'patch services/status cluster-wide from the ClusterRole metallb-system:controller',
  'the RoleBinding speaker',
])

const listGranted = (name: Daemon, manifests: readonly Manifest[]) =>
  listGrantedPermissions({ name, namespace: NAMESPACE }, manifests)

function buildCrdRemoval(crd: Manifest): Removal {
  const { name } = crd.metadata
  const watchers = DAEMONS.filter((daemon) =>
    listGranted(daemon, INSTALLED).some(
      ({ verb, resource, group }) => verb === 'watch' && `${resource}.${group}` === name,
    ),
  )
  const buildPattern = () => mention(`CRD ${name}`, 'missing')
  return { name: `the CRD ${name}`, originals: [crd, ...CONFIGURATION], daemons: watchers, buildPattern }
}

/** Returns the required permissions that a daemon loses if `original` is removed or replaced. */
function listLost(daemon: Daemon, original: Manifest, replacement?: Manifest): readonly RbacPermission[] {
  const remaining = listGranted(
    daemon,
    INSTALLED.flatMap((one) => (one === original ? (replacement ?? []) : one)),
  )
  const isKept = (needed: RbacPermission) =>
    remaining.some(
      ({ namespace, name, ...rest }) =>
        [needed.namespace, ''].includes(namespace) &&
        [needed.name, ''].includes(name) &&
        (['verb', 'group', 'resource'] as const).every((field) => rest[field] === needed[field]),
    )
  return listGranted(daemon, INSTALLED).filter((one) => !isKept(one) && !isOptionalPermission(one))
}

/** Splits the rules of a role into rules with one verb, one resource and at most one name. */
function splitRules(role: Manifest) {
  return getNestedList(role, 'rules').flatMap((rule) => {
    const read = (field: string) => getNestedList(rule, field).map(String)
    const names =
      read('resourceNames').length > 0 ? read('resourceNames').map((name) => ({ resourceNames: [name] })) : [{}]
    return read('resources').flatMap((resource) =>
      read('verbs').flatMap((verb) =>
        names.map((restriction) => ({
          apiGroups: read('apiGroups'),
          resources: [resource],
          verbs: [verb],
          ...restriction,
        })),
      ),
    )
  })
}

/** The leading "the" keeps "the controller" from matching "the fleet controller". */
function mentionMissingPermission(daemon: Daemon, ...permissions: readonly string[]): RegExp {
  return mention(`the ${DAEMON_TITLES[daemon]} lacks`, 'RBAC permission', ...permissions)
}

function buildPermissionRemovals(role: Manifest): readonly Removal[] {
  const rules = splitRules(role)
  return rules.flatMap((removed) => {
    const replacement = { ...role, rules: rules.filter((rule) => rule !== removed) }
    const daemons = DAEMONS.filter((daemon) => listLost(daemon, role, replacement).length > 0)
    const [lost] = daemons.flatMap((daemon) => listLost(daemon, role, replacement))
    // This skips the roles for users, and the optional permissions.
    if (!lost) return []
    // The name of the workload depends on the Helm release, so the daemons do not print it.
    const permission = formatRequiredPermission(lost.group === 'apps' ? { ...lost, name: '' } : lost)
    const buildPattern = (daemon: Daemon) => mentionMissingPermission(daemon, permission)
    const name = `${permission} from the ${role.kind} ${role.metadata.name}`
    return { name, originals: [role] as const, replacement, daemons, buildPattern }
  })
}

function buildBindingRemoval(binding: Manifest): Removal {
  return {
    name: `the ${binding.kind} ${binding.metadata.name}`,
    originals: [binding],
    daemons: DAEMONS.filter((daemon) => listLost(daemon, binding).length > 0),
    buildPattern: (daemon) => mentionMissingPermission(daemon),
  }
}

const listInstalled = (pattern: RegExp) => INSTALLED.filter(({ kind }) => pattern.test(kind))

function selectRemovals(): readonly Removal[] {
  const all = [
    ...listInstalled(/^CustomResourceDefinition$/).map(buildCrdRemoval),
    ...listInstalled(/Role$/).flatMap(buildPermissionRemovals),
    ...listInstalled(/RoleBinding$/).map(buildBindingRemoval),
  ]
  const defaults = all.filter(({ name }) => DEFAULT_CASES.has(name))
  assert.equal(defaults.length, DEFAULT_CASES.size)
  const [shard = 0, count = 1] = (process.env['METALLB_ACCESS_SHARD'] ?? '0/1').split('/').map(Number)
  const withoutFleet = process.env['METALLB_ACCESS_MATRIX'] === 'full' ? all : defaults
  const selected = HAS_FLEET ? all.filter(({ daemons }) => daemons.includes('fleet')) : withoutFleet
  return selected.filter((_, index) => index % count === shard)
}

let fixture: AccessFixture

before(async () => {
  fixture = await AccessFixture.start()
  await fixture.install()
  await waitUntilHealthy()
})
after(() => fixture.stop())

for (const removal of selectRemovals()) {
  test(`status and doctor report it if ${removal.name} is removed`, async () => {
    try {
      await remove(removal)
      await waitUntilReported(removal, 'before the restart')
      // No daemon watches GlobalServices. The CLI must report their CRD after a restart all the same.
      await fixture.restart(removal.daemons.length > 0 ? removal.daemons : DAEMONS)
      await waitUntilReported(removal, 'after the restart')
    } finally {
      await applyManifests(fixture.server.client, removal.originals)
    }
    await waitUntilHealthy().catch(async (error: unknown) => {
      await fixture.restart(DAEMONS) // The following cases must not fail because of this one.
      throw error
    })
  })
}

async function remove({ originals: [original], replacement }: Removal): Promise<void> {
  const { client } = fixture.server
  await (replacement ? client.apply(replacement) : client.delete(original))
  if (original.kind !== 'CustomResourceDefinition') return
  const name = getNestedString(original, 'metadata', 'name')
  await waitForObject(client, { path: CRDS_PATH, name }, (crd) => crd === undefined, `the CRD ${name} is deleted`)
}

/** Waits until `status` has the error and each affected daemon has reported it, and then checks `doctor`. */
async function waitUntilReported(
  { name, daemons, buildPattern, originals: [{ kind, metadata }] }: Removal,
  when: string,
): Promise<void> {
  const patterns = (daemons.length > 0 ? daemons : DAEMONS).map(buildPattern)
  const matchesAll = (texts: readonly string[]) => patterns.every((pattern) => texts.some((text) => pattern.test(text)))
  const isReportedBy = async (daemon: Daemon) => {
    if (daemon === 'fleet') return await fixture.hasAccessEvent(daemon)
    const state = await fixture.readState(daemon)
    if (state.startsWith('Invalid') && buildPattern(daemon).test(state)) return true
    // An Event is acceptable only if the removal keeps the daemon from writing its ConfigurationState.
    const blocksState = kind.endsWith('Binding') || /configurationstates|leases/.test(name)
    return blocksState && (await fixture.hasAccessEvent(daemon))
  }
  const holds = async ({ status, errors }: StatusResult) =>
    status === 1 && matchesAll(errors) && (await Promise.all(daemons.map(isReportedBy))).every(Boolean)

  await fixture.waitForStatus(`${patterns.join(' and ')} ${when} (${kind} ${metadata.name})`, holds)

  const doctor = await fixture.runCli('doctor -o json')
  assert.equal(doctor.status, 1, doctor.output)
  assert.ok(matchesAll(doctor.output.split('\n')), doctor.output)
}

function waitUntilHealthy(): Promise<void> {
  const stateOwners = DAEMONS.filter((daemon) => daemon !== 'fleet')
  const areStatesValid = async () =>
    (await Promise.all(stateOwners.map((daemon) => fixture.readState(daemon)))).every((state) => state === 'Valid')
  return fixture.waitForStatus(
    'exit status 0, an announced Service and valid ConfigurationStates',
    async ({ status, isAnnounced }) => status === 0 && isAnnounced && (await areStatesValid()),
  )
}
