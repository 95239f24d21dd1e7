// SPDX-License-Identifier: Apache-2.0
/** Tests `move` against a scripted controller. address-reservations.long.test.ts runs it against the real one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { ADDRESS_RESERVATIONS, ENDPOINT_SLICES, SERVICES } from '../../kube/api-resources.ts'
import { asRecord, getNestedField, getNestedString } from '../../lib/unstructured.ts'
import { type MoveOptions, runMove } from './main.ts'

const namespace = 'metallb-system'
const [ADDRESS, OTHER, THIRD] = ['192.0.2.1', '192.0.2.2', '192.0.2.3']
const CREATED = 'ip-192-0-2-1-moved'
const MOVED =
  /^192.0.2.1 moved from default\/old to default\/new \(AddressReservation \S+\)\nTo move it back, run: kubectl metallb move default\/new default\/old\n$/
const PENDING_HINTS =
  /requests? the move, .*\nTo finish it, run: kubectl metallb move default\/old default\/new\nTo cancel it, run: kubectl metallb move default\/old default\/new --cancel\n/
const DOOR = {
  metadata: { namespace, name: 'door' },
  spec: { pool: 'p', namespaces: ['default'] },
  status: { addresses: [ADDRESS], service: 'default/old', state: 'InUse' },
}

/** A cluster with a leader, in which default/old has ADDRESS and default/new is ready to take it. */
class MoveFixture extends FakeCommandContext {
  readonly api = this.cluster.api

  constructor() {
    super()
    this.cluster.setLeader()
    this.putService('old', [ADDRESS])
    this.putService('new', [OTHER])
    this.api.put(ENDPOINT_SLICES, {
      metadata: { namespace: 'default', name: 'new', labels: { 'kubernetes.io/service-name': 'new' } },
      addressType: 'IPv4',
      ports: [{ port: 80 }],
      endpoints: [{ conditions: { ready: true } }],
    })
  }

  get reservation(): unknown {
    return this.api.list(ADDRESS_RESERVATIONS).at(-1)
  }

  putService(name: string, ips: readonly string[], spec: object = {}): void {
    this.api.put(SERVICES, {
      metadata: { namespace: 'default', name },
      spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
      status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
    })
  }

  /** Writes the status of the reservation as the controller would, by default about the current request. */
  answerWith(status: object): void {
    const name = getNestedString(this.reservation, 'metadata', 'name')
    const observedMoveId = getNestedString(this.reservation, 'spec', 'moveId')
    this.api.patch(ADDRESS_RESERVATIONS, { namespace, name }, { status: { observedMoveId, ...status } })
  }

  completeMove(): void {
    this.putService('old', [THIRD])
    this.putService('new', [ADDRESS])
    this.answerWith({ state: 'InUse', reason: '', movedFrom: 'default/old', movedTo: 'default/new' })
  }

  move(options: Partial<MoveOptions> = {}, names = { source: 'old', target: 'svc/new' }): Promise<number> {
    return this.run(() => runMove(this, names, { timeout: 60_000, dryRun: 'none', ...options }))
  }

  /** Runs a move that the controller completes after a second. */
  moveWithController(options: Partial<MoveOptions> = {}): Promise<number> {
    this.clock.after(1000, () => this.completeMove())
    return this.move(options)
  }

  /** Runs a move that is interrupted before the controller acts. */
  async interruptMove(): Promise<void> {
    this.clock.after(1000, () => this.interrupt())
    assert.equal(await this.move(), 2)
    assert.match(this.stderr, /^error: interrupted before/m)
    assert.match(this.stderr, PENDING_HINTS)
  }
}

function getSpec(object: unknown): object {
  const { moveId: _, ...spec } = asRecord(getNestedField(object, 'spec'))
  return spec
}

const REQUEST = { addresses: [ADDRESS], service: 'default/new', takeFrom: 'default/old', namespaces: ['default'] }

test('move creates a reservation with one write and waits for the controller', async () => {
  const fixture = new MoveFixture()
  assert.equal(await fixture.moveWithController(), 0)
  assert.match(fixture.stdout, MOVED)
  assert.deepEqual([getSpec(fixture.reservation), fixture.api.writes.length], [REQUEST, 1])
})

test('move takes the retained address of a deleted Service without changing its retention record', async () => {
  const fixture = new MoveFixture()
  fixture.api.delete(SERVICES, { namespace: 'default', name: 'old' })
  const status = { ...DOOR.status, state: 'Retained' }
  fixture.api.put(ADDRESS_RESERVATIONS, { metadata: { namespace, name: 'service.default.old' }, status })
  assert.equal(await fixture.moveWithController(), 0)
  assert.deepEqual([getSpec(fixture.reservation), fixture.api.writes.map(({ verb }) => verb)], [REQUEST, ['create']])
})

test('move plans again if the reservation changes between its read and its write', async () => {
  const fixture = new MoveFixture()
  fixture.api.put(ADDRESS_RESERVATIONS, DOOR)
  const stop = fixture.api.intercept({ verb: 'patch' }, () => {
    stop()
    fixture.api.patch(ADDRESS_RESERVATIONS, DOOR.metadata, { spec: { ...REQUEST, service: 'default/third' } })
  })
  assert.equal(await fixture.move(), 1)
  assert.match(
    fixture.stderr,
    /door already requests a move from default\/old to default\/third\n.* default\/third --cancel\n$/,
  )
  assert.equal(getNestedString(fixture.reservation, 'spec', 'service'), 'default/third')
})

const ERROR_CASES: readonly Readonly<{
  name: string
  prepare?(fixture: MoveFixture): void
  options?: Partial<MoveOptions>
  names?: Readonly<{ source: string; target: string }>
  status: number
  stderr: RegExp
}>[] = [
  {
    name: 'the target lacks a port',
    prepare: (fixture) => fixture.putService('new', [OTHER], { ports: [{ port: 8443 }] }),
    status: 1,
    stderr: /^error: default\/new lacks port 80\/TCP of default\/old\nNothing was changed.* add --force\.\n$/,
  },
  {
    name: 'the target lacks an IP family, and does not advise --force, which the controller would reject',
    prepare: (fixture) => {
      fixture.putService('old', [ADDRESS, '2001:db8::1'])
      fixture.putService('new', [OTHER], { ipFamilies: ['IPv4'] })
    },
    status: 1,
    stderr:
      /^error: default\/new lacks IPv6 .*\nNothing was changed.* would fail\. First add IPv6 to spec\.ipFamilies of default\/new\.\n$/,
  },
  {
    name: 'the target has no ready endpoint, even in a dry run',
    prepare: ({ api }) => api.delete(ENDPOINT_SLICES, { namespace: 'default', name: 'new' }),
    options: { dryRun: 'server' },
    status: 1,
    stderr: /no ready IPv4 endpoint/,
  },
  {
    name: 'the EndpointSlices may not be read',
    prepare: ({ api }) => api.fail({ resource: 'endpointslices' }, 'forbidden'),
    status: 2,
    stderr: /endpointslices/,
  },
  {
    name: 'the target is not a LoadBalancer, even with --force',
    prepare: (fixture) => fixture.putService('new', [], { type: 'ClusterIP' }),
    options: { force: true },
    status: 1,
    stderr: /not a Service of type LoadBalancer/,
  },
  {
    name: 'no controller leads, even with --force',
    prepare: ({ cluster }) => cluster.stopLeader(),
    options: { force: true },
    status: 2,
    stderr: /leader/,
  },
  {
    name: 'the target does not exist',
    names: { source: 'old', target: 'edge/new' },
    status: 2,
    stderr: /^error: Service edge\/new does not exist\. Did you mean default\/new\? /,
  },
  {
    name: 'the source does not exist',
    names: { source: 'gone', target: 'new' },
    status: 2,
    stderr: /^error: Service default\/gone does not exist, and no address is retained or reserved for it\n$/,
  },
  {
    name: 'the source has no address',
    prepare: (fixture) => fixture.putService('old', []),
    status: 2,
    stderr: /default\/old has no address/,
  },
  {
    name: 'both names are the same Service',
    names: { source: 'default/old', target: 'svc/old' },
    status: 2,
    stderr: /name two Services/,
  },
  {
    name: 'a name is invalid',
    names: { source: 'd/-A', target: 'new' },
    status: 2,
    stderr: /^error: invalid name "d\/-A": expected NAME, NAMESPACE\/NAME or service\/NAME$/m,
  },
]
for (const { name, prepare, options, names, status, stderr } of ERROR_CASES) {
  test(`move writes nothing if ${name}`, async () => {
    const fixture = new MoveFixture()
    prepare?.(fixture)
    assert.equal(await fixture.move(options, names), status)
    assert.match(fixture.stderr, stderr)
    assert.deepEqual([fixture.stdout, fixture.api.writes], ['', []])
  })
}

test('move --force turns the problems of the target into warnings', async () => {
  const fixture = new MoveFixture()
  fixture.putService('new', [OTHER], { ports: [{ port: 8443 }] })
  assert.equal(await fixture.moveWithController({ force: true }), 0)
  assert.equal(fixture.stderr, 'Warning: default/new lacks port 80/TCP of default/old\n')
})

for (const dryRun of ['client', 'server'] as const) {
  test(`move --dry-run=${dryRun} prints the reservation without a leader, and stores nothing`, async () => {
    const fixture = new MoveFixture()
    fixture.cluster.stopLeader()
    assert.equal(await fixture.move({ dryRun }), 0)
    const printed: unknown = parse(fixture.stdout)
    assert.deepEqual([getSpec(printed), getNestedString(printed, 'metadata', 'name')], [REQUEST, CREATED])
    assert.equal(fixture.reservation, undefined)
    fixture.api.put(ADDRESS_RESERVATIONS, DOOR)
    assert.equal(await fixture.move({ dryRun }), 0)
    assert.deepEqual(
      [getSpec(parse(fixture.stdout)), getSpec(fixture.reservation)],
      [{ ...REQUEST, pool: 'p' }, DOOR.spec],
    )
  })
}

test('move restores the reservation if the controller rejects the request, whatever the message says', async () => {
  const fixture = new MoveFixture()
  fixture.api.put(ADDRESS_RESERVATIONS, DOOR)
  fixture.clock.after(1000, () =>
    fixture.answerWith({ state: 'Rejected', reason: 'AllocationFailed', message: 'a\n\u001bb' }),
  )
  assert.equal(await fixture.move(), 1)
  assert.equal(
    fixture.stderr,
    'error: the controller rejected the move: a \\u001bb\nThe request is withdrawn, and nothing has moved.\n',
  )
  const { metadata, spec, status } = asRecord(fixture.reservation)
  assert.deepEqual([getNestedField(metadata, 'annotations'), spec, status], [{}, DOOR.spec, DOOR.status])
})

test('move withdraws a rejected request if the target shared one of two addresses with the source before', async () => {
  const fixture = new MoveFixture()
  fixture.putService('old', [ADDRESS, '2001:db8::1'])
  fixture.putService('new', [ADDRESS])
  fixture.clock.after(1000, () => fixture.answerWith({ state: 'Rejected', reason: 'AllocationFailed' }))

  assert.equal(await fixture.move({ force: true }), 1)

  assert.match(fixture.stderr, /The request is withdrawn/)
  assert.equal(fixture.reservation, undefined)
})

const NON_ANSWER_CASES = [
  {
    name: 'the rejection of an earlier request',
    status: { observedMoveId: 'earlier', state: 'Rejected', reason: 'AllocationFailed' },
  },
  {
    name: 'the completion of an earlier request',
    status: { observedMoveId: 'earlier', movedFrom: 'default/old', movedTo: 'default/new' },
  },
  { name: 'a target that is not reconciled yet', status: { state: 'Rejected', reason: 'NotAllocated' } },
]
for (const { name, status } of NON_ANSWER_CASES) {
  test(`move does not take ${name} for its result`, async () => {
    const fixture = new MoveFixture()
    fixture.clock.after(100, () => fixture.answerWith(status))
    assert.equal(await fixture.move({ timeout: 5000 }), 2)
    assert.match(fixture.stderr, /^error: timed out/)
    assert.match(fixture.stderr, PENDING_HINTS)
  })
}

test('move reports that its result is unknown if someone deletes the reservation', async () => {
  const fixture = new MoveFixture()
  fixture.clock.after(100, () => fixture.api.delete(ADDRESS_RESERVATIONS, { namespace, name: CREATED }))
  assert.equal(await fixture.move(), 2)
  assert.match(fixture.stderr, /someone else has changed or deleted/)
})

test('move says what it may have left if the response to its write is lost', async () => {
  const fixture = new MoveFixture()
  fixture.api.fail({ verb: 'create' }, 'timeout')
  assert.equal(await fixture.move(), 2)
  assert.match(fixture.stderr, PENDING_HINTS)
})

test('a repeated move resumes, and ignores the rejection of the interrupted request', async () => {
  const fixture = new MoveFixture()
  await fixture.interruptMove()
  fixture.answerWith({ state: 'Rejected', reason: 'AllocationFailed' })
  assert.equal(await fixture.moveWithController(), 0)
  assert.match(fixture.stdout, MOVED)
})

test("a repeated move does not move the source's new address if the first one has completed meanwhile", async () => {
  const fixture = new MoveFixture()
  await fixture.interruptMove()
  fixture.completeMove()
  fixture.cluster.stopLeader()
  assert.equal(await fixture.move(), 0)
  assert.match(fixture.stdout, /^192.0.2.1 already moved from default\/old to default\/new .*; nothing to do\n$/)
  assert.equal(fixture.api.writes.length, 1)
})

test('a repeated move finishes without checks once the source has lost the address', async () => {
  const fixture = new MoveFixture()
  await fixture.interruptMove()
  fixture.putService('old', [THIRD])
  fixture.api.delete(ENDPOINT_SLICES, { namespace: 'default', name: 'new' })
  assert.equal(await fixture.moveWithController(), 0)
  assert.deepEqual(getSpec(fixture.reservation), REQUEST)
})

test('a repeated move without a leader says that the earlier request is still pending', async () => {
  const fixture = new MoveFixture()
  await fixture.interruptMove()
  fixture.cluster.stopLeader()
  assert.equal(await fixture.move(), 2)
  assert.match(fixture.stderr, PENDING_HINTS)
})

test('move --cancel deletes the reservation that the move created, without a leader', async () => {
  const fixture = new MoveFixture()
  await fixture.interruptMove()
  fixture.cluster.stopLeader()
  for (const dryRun of ['client', 'server'] as const) assert.equal(await fixture.move({ cancel: true, dryRun }), 0)
  assert.equal(fixture.stdout, 'the move from default/old to default/new would be cancelled (dry run)\n')
  assert.notEqual(fixture.reservation, undefined)
  assert.equal(await fixture.move({ cancel: true }), 0)
  assert.deepEqual(
    [fixture.stdout, fixture.reservation],
    ['the move from default/old to default/new is cancelled\n', undefined],
  )
  assert.equal(await fixture.move({ cancel: true }), 0)
  assert.match(fixture.stdout, /nothing to do/)
})

test('move --cancel restores an existing reservation, even after the move was resumed', async () => {
  const fixture = new MoveFixture()
  fixture.api.put(ADDRESS_RESERVATIONS, DOOR)
  await fixture.interruptMove()
  await fixture.interruptMove()
  assert.equal(await fixture.move({ cancel: true }), 0)
  assert.deepEqual(getNestedField(fixture.reservation, 'spec'), DOOR.spec)
})

test('move --cancel reserves the address for the source if the move was written by hand', async () => {
  const fixture = new MoveFixture()
  fixture.api.put(ADDRESS_RESERVATIONS, { ...DOOR, spec: REQUEST })
  assert.equal(await fixture.move({ cancel: true }), 0)
  assert.deepEqual(getSpec(fixture.reservation), {
    addresses: [ADDRESS],
    service: 'default/old',
    namespaces: ['default'],
  })
})

const TOO_LATE_CASES = [
  { name: 'the source has lost the address', source: THIRD, target: OTHER, stderr: /begun to move .*\nTo finish/ },
  { name: 'both Services have the address', source: ADDRESS, target: ADDRESS, stderr: /begun to move .*\nTo finish/ },
  {
    name: 'the move is complete',
    source: THIRD,
    target: ADDRESS,
    stderr:
      /^error: the move cannot be cancelled, .* already moved the address to default\/new\nTo move the address back/,
  },
]
for (const { name, source, target, stderr } of TOO_LATE_CASES) {
  test(`move --cancel keeps the reservation if ${name}`, async () => {
    const fixture = new MoveFixture()
    await fixture.interruptMove()
    fixture.putService('old', [source])
    fixture.putService('new', [target])
    assert.equal(await fixture.move({ cancel: true }), 1)
    assert.match(fixture.stderr, stderr)
    assert.equal(fixture.api.writes.length, 1)
  })
}

for (const { name, isStatusWritten } of [
  { name: 'keeps the reservation if the controller completes the move during the cancellation', isStatusWritten: true },
  { name: 'reports failure if the target gets the address during the cancellation', isStatusWritten: false },
]) {
  test(`move --cancel ${name}`, async () => {
    const fixture = new MoveFixture()
    await fixture.interruptMove()
    fixture.api.intercept({ verb: 'delete' }, () =>
      isStatusWritten ? fixture.completeMove() : fixture.putService('new', [ADDRESS]),
    )
    assert.equal(await fixture.move({ cancel: true }), 1)
    assert.equal(fixture.reservation !== undefined, isStatusWritten)
  })
}

test('move suggests commands that work for a namespace called services', async () => {
  const fixture = new MoveFixture()
  fixture.api.put(ADDRESS_RESERVATIONS, { ...DOOR, spec: { ...REQUEST, service: 'services/web' } })
  assert.equal(await fixture.move(), 1)
  const [, source = '', target = ''] = /move (\S+) (\S+) --cancel/.exec(fixture.stderr) ?? []
  assert.equal(await fixture.move({ cancel: true }, { source, target }), 0)
  assert.match(fixture.stdout, /to services\/web is cancelled/)
})
