// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryKubeApi } from '../../../test/framework/fake/memory-kube-api.ts'
import { CUSTOM_RESOURCE_DEFINITIONS } from '../../kube/api-resources.ts'
import { findObsoleteCrds } from './legacy-resources.ts'

test("findObsoleteCrds reports the AddressPool CRD, but not frr-k8s's, which every switch from MetalLB 0.16 leaves", async () => {
  const api = new MemoryKubeApi()
  for (const name of ['addresspools.metallb.io', 'bgpsessionstates.frrk8s.metallb.io']) {
    api.put(CUSTOM_RESOURCE_DEFINITIONS, { metadata: { name } })
  }

  assert.deepEqual(await findObsoleteCrds(api), [
    {
      message:
        'The AddressPool CRD is still installed, but AddressPools are not read. Move the spec.addresses of each to an IPAddressPool, and announce that with an L2Advertisement or a BGPAdvertisement. Then delete the CRD.',
      fix: 'kubectl delete crd addresspools.metallb.io',
    },
  ])
})
