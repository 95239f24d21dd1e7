// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the commands and manifests of third-party MetalLB guides with kubectl against a real API server and the real
 * components. Each guide gets a network namespace, because the API server calls webhooks through Service endpoints,
 * which cannot be loopback addresses.
 */
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

/** The guides, in the order of their numbers. */
const GUIDES = ['clusters', 'availability', 'routers', 'basics', 'enterprise'] as const
const getCasesFile = (guide: string) => join(import.meta.dirname, `guides-${guide}-cases.ts`)

// The guides run concurrently because most of the time is spent starting API servers.
suite('the examples of third-party MetalLB guides work against a real API server', { concurrency: 2 }, () => {
  for (const guide of GUIDES)
    test(`the manifests and commands of the ${guide} guide have their documented outcome`, () =>
      runTestsInNamespace(getCasesFile(guide)))
})
