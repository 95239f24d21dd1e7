// SPDX-License-Identifier: Apache-2.0
/** Follows the tutorials and also the guides that are too slow for `make test-all`. */
import '../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runDocPagesScenario } from '../framework/tutorials/doc-pages-scenario.ts'

test('the tutorials and the guides work as written', (t) => runDocPagesScenario(t, { hasGuides: true }))
