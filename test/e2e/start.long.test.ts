// SPDX-License-Identifier: Apache-2.0
/** Follows the tutorials and docs/troubleshooting.md. test/matrix/doc-pages.test.ts adds the guides. */
import '../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runDocPagesScenario } from '../framework/tutorials/doc-pages-scenario.ts'

test('the tutorials work as written', (t) => runDocPagesScenario(t, { hasGuides: false }))
