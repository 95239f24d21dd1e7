// SPDX-License-Identifier: Apache-2.0
/**
 * Lets a new speaker stand by beside the running one, and connects the two through the memberlist's port on loopback.
 * The standby passes its startup probe, so Kubernetes stops the old Pod. If the standby then answers, the old speaker
 * frees its ports without leaving the memberlist, and releases the standby. After any other predecessor, such as
 * MetalLB's speaker, the standby waits for the container to end.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import type { DaemonContext } from '../../daemon/lifecycle.ts'
import { awaitWithTimeout, type Clock, sleep } from '../../lib/clock.ts'
import type { ObjectSource, ObjectWatchListener } from '../../lib/kube-object.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import type { MembersResponse } from '../membership/memberlist-debug.ts'
import type { RolloutState } from './rollout.ts'

const LOOPBACK = '127.0.0.1'
const MAX_CONNECTIONS = 8
/** The old speaker sends both messages. The standby echoes the first one. */
const PING = 'ping\n'
const RELEASE = 'release\n'
/** A standby that needs longer for an echo is unlikely to start before the peers miss this node. */
const ECHO_TIMEOUT_MS = 1000
/** How long the old speaker stays after the release, to reply to ARP and NDP. The peers wait at least as long. */
const SUCCESSOR_START_MS = 4000
/** The replies normally end with the process. This limit leaves room for a release that the API server delays. */
const MAX_REPLY_MS = 10_000
const POLL_INTERVAL_MS = 1000
/** How long the updated speakers on other nodes must stay ready if they have no valid ConfigurationState. */
const PROBATION_MS = 45_000
/** The response from which the startup probe, `speaker --memberlist-debug`, prints its tables. */
const NO_MEMBERS: MembersResponse = { memberlistEnabled: true, settings: null, members: [], leaders: [] }

type HandoverDaemon = Pick<DaemonContext, 'clock' | 'directory' | 'exposed' | 'readiness' | 'log' | 'stopped'>

export class Handover {
  readonly #bind: SocketAddress
  readonly #daemon: HandoverDaemon
  /** This file exists once a container of this Pod has held the node's ports. */
  readonly #markerPath: string | null
  readonly #server = createServer()
  readonly #standbys = new Set<Socket>()
  #hasSuccessor = false
  #hasTakenOver = false

  /** `bind` is the address of the memberlist. */
  constructor(bind: SocketAddress, daemon: HandoverDaemon) {
    this.#bind = bind
    this.#daemon = daemon
    this.#markerPath = daemon.directory.usable ? join(daemon.directory.path, 'standby-ended') : null
  }

  /**
   * Waits until no other speaker runs on this node. Returns the source to use from then on, or null if the speaker is
   * stopped first. `readRollout` resolves to null if the API server does not answer.
   */
  async standBy(source: ObjectSource, readRollout: () => Promise<RolloutState | null>): Promise<ObjectSource | null> {
    const { exposed, readiness, log, stopped } = this.#daemon

    // A container that restarts after it has worked must not wait for the API server.
    if (this.#markerPath && existsSync(this.#markerPath)) return source

    // Without the API server, a listener on the memberlist's port reveals a predecessor. The rollout cannot be verified
    // then, so it counts as failing.
    const readState = async () => (await readRollout()) ?? ((await isListening(this.#bind)) ? 'failing' : 'alone')
    if ((await readState()) === 'alone') return source

    log.info('standing by, because another speaker runs on this node')
    const stopping = new AbortController()
    void stopped.then(() => stopping.abort())
    const started = await Promise.race([startEarly(source), stopped])
    if (started) await this.#waitForPredecessor(readState, stopping.signal)

    if (!started || stopping.signal.aborted) {
      await source.stop()
      return null
    }

    exposed.adminHandlers = null
    readiness.markNotReady('objects', 'are being planned')
    log.info('taking over from the previous speaker')
    this.#hasTakenOver = true
    return started
  }

  /** Whether this speaker has stood by until its predecessor ended. */
  get hasTakenOver(): boolean {
    return this.#hasTakenOver
  }

  /** Accepts standbys. Call it once this speaker holds the node's ports. */
  listen(): void {
    if (this.#markerPath) writeFileSync(this.#markerPath, '')

    this.#server.maxConnections = MAX_CONNECTIONS
    this.#server.on('error', ({ message }) => {
      this.#daemon.log.warn('cannot listen for a standby, so the next upgrade will move addresses', { error: message })
    })
    this.#server.on('connection', (socket) => {
      this.#standbys.add(socket)
      socket.on('error', () => {}).on('close', () => this.#standbys.delete(socket))
      socket.resume()
    })
    this.#server.listen(this.#bind.port, LOOPBACK)
  }

  /** Resolves to whether a standby is connected and answers in time. If not, the speaker must leave as usual. */
  async confirmSuccessor(): Promise<boolean> {
    if (this.#standbys.size === 0) return false

    const echo = Promise.withResolvers<boolean>()
    for (const socket of this.#standbys) socket.once('data', () => echo.resolve(true)).write(PING)
    this.#hasSuccessor = (await awaitWithTimeout(this.#daemon.clock, ECHO_TIMEOUT_MS, echo.promise)) === true
    return this.#hasSuccessor
  }

  /** Tells the standby that the ports are free, and waits while the responder replies for it. */
  async release(): Promise<void> {
    this.#server.close()
    for (const socket of this.#standbys) socket.end(RELEASE).unref()

    if (this.#hasSuccessor) await sleep(this.#daemon.clock, SUCCESSOR_START_MS)
  }

  /** Resolves when the predecessor has released this speaker or has ended, or when `stopping` aborts. */
  async #waitForPredecessor(readState: () => Promise<RolloutState>, stopping: AbortSignal): Promise<void> {
    const { clock, exposed, readiness } = this.#daemon
    const release = new AbortController()
    const signal = AbortSignal.any([stopping, release.signal])
    const ended = new Promise<'alone'>((resolve) => signal.addEventListener('abort', () => resolve('alone')))
    let socket: Socket | undefined
    let failedAtMs = clock.monotonicMs()

    while (!signal.aborted) {
      if (!socket || socket.closed) socket = connectToPredecessor(this.#bind.port, () => release.abort())

      const state = await Promise.race([readState(), ended])
      if (state === 'alone') break

      if (state === 'failing') failedAtMs = clock.monotonicMs()
      if (state === 'working' || clock.monotonicMs() - failedAtMs > PROBATION_MS) {
        // The startup probe asks the admin socket. The readiness probe reaches this speaker only if its port was free.
        exposed.adminHandlers = {
          state: getEmptyResponse,
          plan: getEmptyResponse,
          peers: getEmptyResponse,
          members: () => NO_MEMBERS,
          history: getEmptyResponse,
        }
        readiness.markReady('objects')
      }
      await sleep(clock, POLL_INTERVAL_MS, signal)
    }
    socket?.destroy()
  }
}

/** Keeps a stopped speaker's responder replying while the successor starts, and then closes it. */
export function replyForSuccessor(responder: { heartbeat(ms: number): void; close(): void }, clock: Clock): void {
  responder.heartbeat(MAX_REPLY_MS)
  clock.after(MAX_REPLY_MS, () => responder.close())
}

function getEmptyResponse() {
  return {}
}

function connectToPredecessor(port: number, onRelease: () => void): Socket {
  const socket = connect(port, LOOPBACK).setEncoding('latin1')
  socket.on('error', () => {})
  socket.on('data', (text: string) => {
    if (text === PING) socket.write(PING)
    if (text.endsWith(RELEASE)) onRelease()
  })
  return socket
}

/** Resolves to whether a program on this node accepts TCP connections at the address. */
function isListening({ address, port }: SocketAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, address, () => {
      socket.destroy()
      resolve(true)
    })
    socket.on('error', () => resolve(false))
  })
}

/** Starts a source, and keeps its events until the returned source is started. */
async function startEarly(source: ObjectSource): Promise<ObjectSource> {
  const calls: ((listener: ObjectWatchListener) => void)[] = []
  let deliver = (call: (typeof calls)[number]) => {
    calls.push(call)
  }
  await source.start({
    onEvents: (events) => deliver((listener) => listener.onEvents(events)),
    onProblems: (problems) => deliver((listener) => listener.onProblems(problems)),
  })

  return {
    async start(listener) {
      deliver = (call) => call(listener)
      for (const call of calls.splice(0)) call(listener)
    },
    refresh: () => source.refresh(),
    locate: (problem) => source.locate(problem),
    stop: () => source.stop(),
  }
}
