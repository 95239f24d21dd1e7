// SPDX-License-Identifier: Apache-2.0
/** Tests the detection of another daemon's BGP session. bgp-conflict.long.test.ts has the less common cases. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import { assertSpeakerYields } from './bgp-conflict-fixture.ts'

const fixture = await BgpFixture.build(['node', 'node-r'])

test('the speaker does not connect while BIRD on its node has a session with the router', () =>
  assertSpeakerYields(fixture, 'node', {}))
