// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import {
  readFleetManifests,
  readInstallManifests,
  readManifests,
} from '../../test/framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../test/framework/apiserver/credentials.ts'
import { isOptionalPermission, listGrantedPermissions } from '../../test/framework/apiserver/rbac-audit.ts'
import { ANY_NAME, formatRequiredPermission } from '../kube/self-access-review.ts'
import { getNestedList } from '../lib/unstructured.ts'
import { listControllerPermissions, listFleetPermissions, listSpeakerPermissions } from './required-permissions.ts'

const CASES = [
  {
    name: 'controller',
    required: listControllerPermissions(NAMESPACE, { 'webhook-secret': 'metallb-webhook-cert', addresses: [] }),
  },
  { name: 'speaker', required: listSpeakerPermissions(NAMESPACE) },
  { name: 'fleet', required: listFleetPermissions(NAMESPACE, { 'external-dns': false }) },
]

for (const { name, required } of CASES) {
  test(`the ${name} checks exactly the RBAC permissions that the chart always grants to it`, () => {
    const granted = listGrantedPermissions({ name, namespace: NAMESPACE }, [
      ...readInstallManifests('rbac'),
      ...readFleetManifests(),
    ])
    // In the install manifests, the workload has the name of the component.
    const named = required.map((permission) => (permission.name === ANY_NAME ? { ...permission, name } : permission))
    const expected = granted.filter((permission) => !isOptionalPermission(permission))
    assert.deepEqual(named.map(formatRequiredPermission).toSorted(), expected.map(formatRequiredPermission).toSorted())
  })
}

test('the fleet controller also checks the permissions that the chart grants for ExternalDNS', () => {
  const template = new URL('../../deploy/helm/metallb/templates/fleet-external-dns.yaml', import.meta.url)
  const [role] = readManifests(/^rules:.*?(?=^---)/ms.exec(readFileSync(template, 'utf8'))?.[0] ?? '\n')
  const granted = getNestedList(role, 'rules').flatMap((rule) => {
    const read = (field: string) => getNestedList(rule, field).join()
    return getNestedList(rule, 'verbs').map(
      (verb) => `${String(verb)} ${read('resources')}.${read('apiGroups')} cluster-wide`,
    )
  })
  const [enabled = [], disabled] = [true, false].map((isEnabled) =>
    listFleetPermissions(NAMESPACE, { 'external-dns': isEnabled }).map(formatRequiredPermission),
  )
  assert.deepEqual(new Set(enabled).difference(new Set(disabled)), new Set(granted))
})
