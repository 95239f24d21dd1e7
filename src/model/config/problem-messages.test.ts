// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildPeerObject,
  buildPoolObject,
  loadTestConfig,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { buildUncopiedSecretPlaceholder } from '../peer/bgp-passwords-secret.ts'

const POOL = buildPoolObject('lan', ['192.0.2.0/24'])
const PEER_WITH_SECRET = buildPeerObject('tor', { passwordSecret: { name: 'bgp' } })

const CASES = [
  {
    code: 'wrongNamespace',
    objects: [{ ...POOL, metadata: { ...POOL.metadata, namespace: 'default' } }],
    expected: 'IPAddressPool lan is in namespace default but only takes effect in metallb-system. Create it there.',
  },
  {
    code: 'unknownPeer',
    objects: [buildPeerObject('tor'), buildBgpAdvertisement('all', { peers: ['torr'] })],
    expected: 'There is no BGPPeer torr, so this entry has no effect. Did you mean tor?',
  },
  {
    code: 'unknownSecret',
    objects: [PEER_WITH_SECRET],
    expected: 'There is no Secret bgp in the namespace of this BGPPeer. Create it with the key password.',
  },
  {
    code: 'secretPending',
    objects: [PEER_WITH_SECRET, buildUncopiedSecretPlaceholder('bgp', NAMESPACE)],
    expected:
      'Secret bgp has not reached this speaker. Speakers get their BGP passwords from the controller. Check that a controller is running.',
  },
]
for (const { code, objects, expected } of CASES) {
  test(`loadConfig says what is wrong and what to do about ${code}`, () => {
    const { problems } = loadTestConfig(...objects)

    assert.equal(problems.find((problem) => problem.code === code)?.message, expected)
  })
}
