// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the tutorials, the guides that build on them, and docs/troubleshooting.md on one dual-stack cluster, as a new
 * user would, and compares each output with the page.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { DocPageRunner } from './doc-page-runner.ts'
import { createReaderCluster } from './start-fixture.ts'

const REQUEST = 'curl -s --max-time 2 http://192.168.1.240/'

/** Runs the pages as subtests of `t`. `hasGuides` adds the guides to Services, traffic policies, IPv6 and captures. */
export async function runDocPagesScenario(t: TestContext, { hasGuides }: { hasGuides: boolean }): Promise<void> {
  const fixture = await createReaderCluster(hasGuides)
  const pages = new Map<string, DocPageRunner>()

  function getPage(name: string): DocPageRunner {
    const page = pages.get(name) ?? new DocPageRunner(`docs/${name}.md`, fixture.shell)
    pages.set(name, page)
    return page
  }

  /** Runs a section of guide-checks.md, which tests what a guide states without a command. */
  function runChecks(heading: string): Promise<void> {
    return new DocPageRunner('test/e2e/guide-checks.md', fixture.shell).run(heading)
  }

  /** Runs a section of data-path.md while the fault that it describes is present. */
  async function runWithFault(heading: string, inject: string, repair: string): Promise<void> {
    await fixture.shell.runOrFail(inject)
    await getPage('guides/data-path').run(heading)
    await fixture.shell.runOrFail(repair)
  }

  await t.test('first-address.md installs the chart, reaches a Service and fails over', async () => {
    const page = getPage('tutorials/first-address')
    // tools/quickstart builds images and needs a registry, so it has a test of its own in test/matrix.
    assert.ok(page.take('From a clone').length <= 3, 'an address must answer after at most three commands')
    await page.runUntil('Clean up')
  })

  await t.test(
    'migrate-from-metallb.md verifies that the addresses are unchanged, and troubleshooting.md writes a bundle',
    async () => {
      await getPage('tutorials/migrate-from-metallb').run('Step 1: Check your configuration', 'Step 3: Verify')
      await getPage('troubleshooting').run('Support bundle')
    },
  )

  await t.test('troubleshooting.md shows the status, and explains a pending Service', async () => {
    const page = getPage('troubleshooting')
    await page.run('Start with the status', 'Who had this address when?')
    // test/integration/apiserver/speaker/move-causes.test.ts runs this section after a power loss.
    page.take('Why did it move?')
    await fixture.shell.runOrFail('kubectl annotate service web metallb.io/address-pool=defualt')
    await page.run('EXTERNAL-IP stays pending')
    await fixture.shell.runOrFail('kubectl annotate service web metallb.io/address-pool-')
  })

  if (hasGuides) {
    await t.test('services.md gives each Service the address and the node that it shows', async () => {
      const page = getPage('guides/services')
      // Turning ping on would restart all speakers, so this test leaves it out.
      page.take('Answer ping')
      await page.runUntil()
      await runChecks('After services.md')
    })

    await t.test(
      'traffic-policy.md keeps a Service reachable with the policy Local, which announces from the node of its Pod',
      async () => {
        await getPage('guides/traffic-policy').runUntil('Delay the shutdown of the Pods')
        await runChecks('After traffic-policy.md')
      },
    )
  }

  await t.test('first-bgp-session.md peers with FRR, brings BFD up, and reaches a Service', async () => {
    const page = getPage('tutorials/first-bgp-session')
    await page.runUntil('Step 2: Peer the cluster with the router')
    await fixture.startRouter()
    await page.runUntil('Clean up')
  })

  if (hasGuides) {
    await t.test('ipv6.md reaches IPv6 and dual-stack Services in Layer 2 mode and with BGP', async () => {
      await getPage('guides/ipv6').runUntil()
      await runChecks('After ipv6.md')
    })

    await t.test('data-path.md shows the ARP and NDP packets of healthy and broken addresses', async () => {
      const { shell } = fixture
      const page = getPage('guides/data-path')
      await page.run('Check ARP')
      await runWithFault(
        'Nobody answers',
        `kubectl patch service web -p '{"spec":{"selector":{"app":"none"}}}'`,
        `kubectl patch service web -p '{"spec":{"selector":{"app":"web"}}}'`,
      )
      await runWithFault(
        'Two hosts answer',
        'ip -n router address add 192.168.1.240/32 dev eth0',
        'ip -n router address del 192.168.1.240/32 dev eth0',
      )
      await page.run('Check NDP')
      await Promise.all([page.run('Watch a failover'), shell.runOrFail('kubectl metallb drain node-3')])
      await shell.runOrFail('kubectl metallb undrain node-3')
    })

    await t.test('data-path.md shows a connection in a capture from the debug image', async () => {
      const page = getPage('guides/data-path')
      await page.run('Capture on a node')
      await fixture.shell.repeatDuring(REQUEST, () => page.run('Follow a connection'))
      await page.run('Finish the capture')
      assert.deepEqual(
        page.pendingHeadings,
        ['Probe a Service now', 'NetworkPolicies'],
        'a step of the capture did not run',
      )
      await runChecks('Remove the objects of ipv6.md')
    })
  }

  await t.test(
    'troubleshooting.md restores the pools after the CRDs are deleted, and the Services keep their addresses',
    async () => {
      const { shell } = fixture
      const listAddresses = () => shell.runOrFail('kubectl get services -o jsonpath={..ingress[*].ip}')
      const addresses = await listAddresses()
      assert.match(addresses, /203\.0\.113\.1/)
      await shell.runOrFail('kubectl get crd -o name | grep metallb.io | xargs kubectl delete')
      await getPage('troubleshooting').runUntil()
      await shell.runOrFail('kubectl -n metallb-system get ipaddresspool/routed ipaddresspool/default bgppeer/router')
      assert.equal(await listAddresses(), addresses)
      await shell.runOrFail(REQUEST)
      await getPage('tutorials/first-bgp-session').runUntil()
    },
  )

  await t.test('the clean-up of first-address.md leaves no CRD behind', async () => {
    await getPage('tutorials/first-address').runUntil()
    assert.doesNotMatch(await fixture.shell.runOrFail('kubectl get crd -o name'), /metallb\.io/)
  })
}
