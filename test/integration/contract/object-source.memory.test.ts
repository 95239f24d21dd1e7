// SPDX-License-Identifier: Apache-2.0
import { MemoryApiServer } from '../../framework/fake/memory-api-server.ts'
import { defineObjectSourceTests, toKubeObject } from './object-source-suite.ts'

for (const versioned of [false, true]) {
  defineObjectSourceTests(versioned ? 'in-memory with resourceVersions' : 'memory', async () => {
    const api = new MemoryApiServer({ versioned })
    return {
      openController: () => api.createClient(),
      openSpeaker: () => api.createClient(),
      apply: async (manifest) => api.apply(toKubeObject(manifest)),
      delete: async (manifest) => {
        const { kind, metadata } = toKubeObject(manifest)
        api.delete(kind, metadata.namespace, metadata.name)
      },
      close: async () => {},
    }
  })
}
