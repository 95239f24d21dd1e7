// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the tests of common mistakes in a dedicated network namespace, in which the API server calls the webhooks and a
 * router listens.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the most common configuration mistakes can be fixed from the messages that kubectl shows', () =>
  runTestsInNamespace(join(import.meta.dirname, 'common-mistakes-cases.ts')))
