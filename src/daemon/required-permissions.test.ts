// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readInstallManifests } from '../../test/framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../test/framework/apiserver/credentials.ts'
import { isOptionalPermission, listGrantedPermissions } from '../../test/integration/apiserver/rbac-audit.ts'
import { ANY_NAME, formatRequiredPermission } from '../kube/self-access-review.ts'
import { listControllerPermissions, listSpeakerPermissions } from './required-permissions.ts'

const CASES = [
  { name: 'controller', required: listControllerPermissions(NAMESPACE, 'metallb-webhook-cert') },
  { name: 'speaker', required: listSpeakerPermissions(NAMESPACE) },
]

for (const { name, required } of CASES) {
  test(`the ${name} checks exactly the RBAC permissions that the chart always grants to it`, () => {
    const granted = listGrantedPermissions({ name, namespace: NAMESPACE }, readInstallManifests('rbac'))
    // In the install manifests, the workload has the name of the component.
    const named = required.map((permission) => (permission.name === ANY_NAME ? { ...permission, name } : permission))
    const expected = granted.filter((permission) => !isOptionalPermission(permission))
    assert.deepEqual(named.map(formatRequiredPermission).toSorted(), expected.map(formatRequiredPermission).toSorted())
  })
}
