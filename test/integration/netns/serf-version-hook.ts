// SPDX-License-Identifier: Apache-2.0
/**
 * Module hook, loaded with `node --import`, that lets a speaker join a serf agent. MetalLB and this project advertise
 * delegate protocol version 0, serf advertises 2 to 5, and memberlist rejects members with incompatible versions. The
 * hook patches the speaker to advertise serf's versions, in tests only.
 */
import assert from 'node:assert/strict'
import { registerHooks } from 'node:module'

const DEFAULT_VERSIONS_SOURCE = 'Uint8Array.of(1, 5, 2, 0, 0, 0)'
const SERF_VERSIONS_SOURCE = 'Uint8Array.of(1, 5, 2, 2, 5, 4)'

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context)
    if (!url.endsWith('/src/gossip/member.ts')) return loaded
    assert(loaded.source, 'the source is read before it is run')
    const text = typeof loaded.source === 'string' ? loaded.source : new TextDecoder().decode(loaded.source)
    assert(text.includes(DEFAULT_VERSIONS_SOURCE), 'member.ts no longer contains the expected version literal')
    return { ...loaded, source: text.replace(DEFAULT_VERSIONS_SOURCE, SERF_VERSIONS_SOURCE) }
  },
})
