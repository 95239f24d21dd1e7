// SPDX-License-Identifier: Apache-2.0
/** Tests the admission policy that prevents tenants from setting the fleet controller's annotations. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLEET_ADDRESS_ANNOTATION, FLEET_ROUTE_RANK_ANNOTATION } from '../../../../src/model/fleet/fleet-annotations.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

/** Service account of a tenant that may change Services and their status in the namespace `default`. */
export const TENANT_ACCOUNT = createServiceAccountUser('tenant', 'default')
const SERVICES = '/api/v1/namespaces/default/services'
const RBAC = 'rbac.authorization.k8s.io'

const assertDenied = ({ status, body }: Readonly<{ status: number; body: unknown }>) => {
  assert.equal(status, 403)
  assert.match(String(getNestedField(body, 'message')), /only the fleet controller sets the annotations/)
}

/**
 * Registers the admission policy tests. The cluster needs the install manifests, those of the fleet controller, and the
 * user `TENANT_ACCOUNT`.
 */
export function testFleetAnnotationPolicy(server: () => ApiServer): void {
  const annotate = (user: string, path: string, annotations: object) => {
    const request = { body: { metadata: { annotations } }, type: 'application/merge-patch+json' } as const
    return server().createClient(user).send('PATCH', `${SERVICES}/${path}`, request)
  }

  test('the admission policy lets a tenant create and annotate ordinary Services', async () => {
    const common = { apiVersion: `${RBAC}/v1`, metadata: { name: 'tenant', namespace: 'default' } }
    const rules = [{ apiGroups: [''], resources: ['services', 'services/status'], verbs: ['*'] }]
    await server().client.create({ ...common, kind: 'Role', rules })
    const roleRef = { apiGroup: RBAC, kind: 'Role', name: 'tenant' }
    const subjects = [{ apiGroup: RBAC, kind: 'User', name: TENANT_ACCOUNT.name }]
    await server().client.create({ ...common, kind: 'RoleBinding', roleRef, subjects })
    const create = () =>
      server()
        .createClient(TENANT_ACCOUNT.name)
        .send('POST', SERVICES, { body: buildService('own') })
    await pollUntil(
      async () => (await create()).status === 201 || undefined,
      () => 'the tenant cannot create a Service',
      20_000,
    )
    assert.equal((await annotate(TENANT_ACCOUNT.name, 'own', { 'metallb.io/ip-allocated-from-pool': 'x' })).status, 200)
  })

  for (const key of [FLEET_ADDRESS_ANNOTATION, FLEET_ROUTE_RANK_ANNOTATION]) {
    test(`the admission policy lets a tenant keep or remove ${key}, but not set or change it`, async () => {
      const body = buildService('forged', {}, { annotations: { [key]: '1' } })
      assertDenied(await server().createClient(TENANT_ACCOUNT.name).send('POST', SERVICES, { body }))
      for (const path of ['own', 'own/status']) assertDenied(await annotate(TENANT_ACCOUNT.name, path, { [key]: '1' }))
      assertDenied(await annotate(createServiceAccountUser('controller').name, 'own/status', { [key]: '1' }))
      assert.equal((await annotate(createServiceAccountUser('fleet').name, 'own/status', { [key]: '1' })).status, 200)
      assertDenied(await annotate(TENANT_ACCOUNT.name, 'own', { [key]: '2' }))
      assert.equal((await annotate(TENANT_ACCOUNT.name, 'own', { note: key })).status, 200)
      assert.equal((await annotate(TENANT_ACCOUNT.name, 'own', { [key]: null })).status, 200)
    })
  }
}
