// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { diagnoseController, diagnoseKubeProxy, diagnoseResponder } from './diagnose-failure.ts'
import { KUBE_PROXY_TABLE } from './fake-kube-proxy.ts'

const buildStoppedDaemon = (name: string) => ({ describe: () => `${name} is stopped` })

test('diagnoseController names the state of the controller', () => {
  const hint = diagnoseController({ controller: buildStoppedDaemon('controller') })
  assert.equal(hint, 'Check the controller: controller is stopped')
})

test('diagnoseResponder gives each speaker a line', () => {
  const hint = diagnoseResponder({ speakers: ['a', 'b'].map(buildStoppedDaemon) })
  assert.equal(hint, 'Check the ARP responder in the speakers:\n    a is stopped\n    b is stopped')
})

test('diagnoseKubeProxy names a table that is not loaded', async () => {
  const node = { name: 'node-1', run: () => Promise.reject(new Error('no such table')) }
  assert.equal(
    await diagnoseKubeProxy(node),
    `Check forwarding (the emulated kube-proxy): on node-1, nftables table '${KUBE_PROXY_TABLE}' is not loaded.`,
  )
})
