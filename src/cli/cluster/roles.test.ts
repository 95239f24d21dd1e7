// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readInstallManifests } from '../../../test/framework/apiserver/apply-manifests.ts'
import { KubeError, type KubeRequest } from '../../kube/api.ts'
import { getNestedList } from '../../lib/unstructured.ts'
import { describeMissingPermission } from './permissions.ts'
import { ROLE_RULES } from './roles.ts'

const MANIFESTS = readInstallManifests('rbac')

/** Returns the permissions of a role in the chart as `kind verb resource`, in the notation of ROLE_RULES. */
function listChartPermissions(role: string): string[] {
  const objects = MANIFESTS.filter(({ metadata }) => metadata.name === role)
  const rules = objects.flatMap((object) => getNestedList(object, 'rules').map((rule) => ({ kind: object.kind, rule })))
  return rules.flatMap(({ kind, rule }) => {
    const getField = (field: string) => getNestedList(rule, field).map(String)
    const types = getField('apiGroups').flatMap((group) =>
      getField('resources').map((one) => `${one}${group && `.${group}`}`),
    )
    // The name of the controller's Service depends on the release.
    const names = getField('resourceNames').filter((name) => !name.startsWith('https:'))
    const resources = names.length === 0 ? types : types.flatMap((type) => names.map((name) => `${type}=${name}`))
    return getField('verbs').flatMap((verb) => resources.map((resource) => `${kind} ${verb} ${resource}`))
  })
}

for (const name of ['metallb-viewer', 'metallb-operator']) {
  test(`ROLE_RULES lists what the chart's role ${name} grants, except for verbs that the CLI does not use`, () => {
    const listed = ROLE_RULES.filter(({ role }) => role === name || role === 'metallb-viewer').flatMap(
      ({ kind, verbs, resources }) => verbs.flatMap((verb) => resources.map((one) => `${kind} ${verb} ${one}`)),
    )
    const granted = listChartPermissions(name).filter((permission) => !permission.includes(' watch '))
    assert.deepEqual(listed.toSorted(), granted.toSorted())
  })
}

for (const name of ['metallb-viewer', 'metallb-operator', 'metallb-aggregate-to-view']) {
  test(`the chart's role ${name} reaches no Secret, BGPPeer, webhook configuration or process in a Pod`, () => {
    const permissions = listChartPermissions(name)
    const sensitive = /\*| (?:secrets|bgppeers|\w+webhookconf|pods\/(?!log)|nodes\/|configmaps$)|^ClusterRole \w+ pods/
    assert.notEqual(permissions.length, 0)
    assert.deepEqual(
      permissions.filter((permission) => sensitive.test(permission)),
      [],
    )
  })
}

const CASES: readonly Readonly<Pick<KubeRequest, 'method' | 'path'> & { expected: string }>[] = [
  {
    method: 'PATCH',
    path: '/api/v1/nodes/a',
    expected: 'patch nodes "a" at the cluster scope (no role of metallb-ts grants it)',
  },
  {
    method: 'GET',
    path: '/api/v1/namespaces/lb/pods/a/log',
    expected: `get pods/log "a" in namespace lb (granted by the Role metallb-viewer in the installation's namespace)`,
  },
  {
    method: 'GET',
    path: '/api/v1/namespaces/lb',
    expected: 'get namespaces "lb" at the cluster scope (granted by the ClusterRole metallb-viewer)',
  },
  { method: 'GET', path: '/api/v1/pods', expected: 'list pods at the cluster scope (no role of metallb-ts grants it)' },
]
for (const { expected, ...request } of CASES) {
  test(`describeMissingPermission describes ${request.method} ${request.path}`, () => {
    const error = new KubeError({ code: 'forbidden', status: 403, retryAfterMs: null }, '', request)
    assert.equal(describeMissingPermission(error), `missing permission to ${expected}`)
  })
}
