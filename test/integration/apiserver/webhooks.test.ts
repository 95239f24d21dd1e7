// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the webhook tests in a dedicated network namespace, because the API server calls webhooks through Service
 * endpoints, which cannot be loopback addresses.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the admission and conversion webhooks work when a real API server calls them', () =>
  runTestsInNamespace(join(import.meta.dirname, 'webhooks-cases.ts')))
