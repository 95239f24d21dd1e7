// SPDX-License-Identifier: Apache-2.0
/**
 * Sends requests to pods.ts with ordinary sockets, as client.ts commands. A flow is a TCP connection or a connected UDP
 * socket. It fails if it gets no first reply. It breaks if it later gets an error, no reply, or that of another Pod.
 */
import { createSocket } from 'node:dgram'
import { connect, isIPv6 } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export type Protocol = 'TCP' | 'UDP'
/** Port 80 of a Service's address. `source` is the client's address. */
export type FlowTarget = Readonly<{ ip: string; protocol: Protocol; source: string }>
/** `client` is the source address that the Pod saw. */
export type Reply = Readonly<{ pod: string; client: string }>
/** A flow that has ended. `pod` is unset if it failed. `waitMs` is its longest wait for a reply after the first. */
export type FlowRecord = FlowTarget & { isLong: boolean; waitMs: number; pod?: string; error?: string }
export type ClientCommands = typeof COMMANDS

const PORT = 80
const REQUEST_INTERVAL_MS = 1500
const NEW_FLOW_INTERVAL_MS = 500
const UDP_RETRY_MS = 1000
/** Both timeouts cover the detection of a dead node, and the backoff of TCP meanwhile. */
const FIRST_REPLY_TIMEOUT_MS = 25_000
const REPLY_TIMEOUT_MS = 60_000
/** The longest delay of an acknowledgment (RFC 9293 §3.8.6.3). */
const DELAYED_ACK_MS = 500
const SAMPLE_CONCURRENCY = 50
/** The kernels complete a handshake at once, whatever the load, and retransmit a SYN only after 1 s. */
const HANDSHAKE_MS = 200

let udpFlowCount = 0

class Flow {
  isWaiting = false
  /** The Pod of each reply. */
  readonly repliers: string[] = []
  readonly close: () => void
  readonly #send: (text: string) => void
  readonly #isUdp: boolean
  #port: number | undefined
  #error: string | undefined
  #onResult: (result: Reply | string) => void = () => {}

  constructor({ ip, protocol, source }: FlowTarget) {
    this.#isUdp = protocol === 'UDP'
    const onError = (error: Error) => this.abort(error.message)
    const onData = (data: Buffer) => {
      const [pod = '', client = ''] = String(data).split(' ')
      this.repliers.push(pod)
      this.#onResult({ pod, client })
    }
    if (this.#isUdp) {
      const socket = createSocket(isIPv6(ip) ? 'udp6' : 'udp4')
      socket.on('message', onData).on('error', onError)
      // A port that was used recently would continue an old flow.
      this.#port = 2000 + (udpFlowCount++ % 60_000)
      const connected = new Promise<void>((resolve) => socket.bind(this.#port, source).connect(PORT, ip, resolve))
      this.#send = (text) => void connected.then(() => socket.send(text)).catch(onError)
      this.close = () => socket.close()
    } else {
      const socket = connect({ host: ip, port: PORT, localAddress: source }, () => (this.#port = socket.localPort))
      socket.on('data', onData).on('error', onError)
      this.#send = (text) => socket.write(text)
      this.close = () => socket.destroy()
    }
  }

  /** Sends a request without retransmitting the flow's first packet. Over TCP, it also waits for the reply. */
  async tryOnce(): Promise<void> {
    if (this.#isUdp) this.#send('?')

    await sleep(HANDSHAKE_MS)
    await sleep(1) // Timers run before the sockets are read.
    if (this.#isUdp) return

    const isConnected = this.#port !== undefined
    if (isConnected) await this.request(FIRST_REPLY_TIMEOUT_MS)
    this.close()
  }

  /** Makes the current request and all later ones fail. */
  abort(reason: string): void {
    this.#error ??= `${reason} (port ${this.#port}, ${new Date().toISOString()})`
    this.#onResult(this.#error)
  }

  /** Returns the reply, or a description of the error. A UDP request is retransmitted, as the kernel does for TCP. */
  async request(timeoutMs: number, text = '?'): Promise<Reply | string> {
    if (this.#error !== undefined) return this.#error
    const timeout = setTimeout(() => this.abort('no reply'), timeoutMs)
    const retry = this.#isUdp ? setInterval(this.#send, UDP_RETRY_MS, text) : undefined
    this.#send(text)
    this.isWaiting = true
    const result = await new Promise<Reply | string>((resolve) => (this.#onResult = resolve))
    this.isWaiting = false
    clearTimeout(timeout)
    clearInterval(retry)
    return result
  }
}

/** The open flows of the traffic. `confirmedMs` is when the last answered request was sent. */
const openFlows = new Set<{ flow: Flow; record: FlowRecord; confirmedMs: number; isReleased: boolean }>()
const records: FlowRecord[] = []
let pause: PromiseWithResolvers<void> | undefined
let newFlowTimer: NodeJS.Timeout | undefined
/** The flows of `open`, which are not part of the traffic. */
let manualFlows: readonly Flow[] = []

/** Sends one request, or for a long flow, requests until the traffic stops. A long flow that ends earlier is replaced. */
async function runFlow(target: FlowTarget, isLong: boolean): Promise<void> {
  await pause?.promise
  const record: FlowRecord = { ...target, isLong, waitMs: 0 }
  const flow = new Flow(target)
  const state = { flow, record, confirmedMs: 0, isReleased: false }
  openFlows.add(state)
  // Flows send in ten groups, which costs much less CPU time than waking each process for each request.
  const phaseMs = (Math.floor(10 * Math.random()) * REQUEST_INTERVAL_MS) / 10
  do {
    await pause?.promise
    const startMs = performance.now()
    const reply = await flow.request(record.pod ? REPLY_TIMEOUT_MS : FIRST_REPLY_TIMEOUT_MS)
    if (state.isReleased) break
    if (typeof reply === 'string') record.error = reply
    else {
      if (record.pod) record.waitMs = Math.max(record.waitMs, performance.now() - startMs)
      record.pod ??= reply.pod
      if (record.pod === reply.pod) state.confirmedMs = startMs
      else flow.abort(`moved to ${reply.pod}`)
    }
    if (isLong) await sleep(REQUEST_INTERVAL_MS - ((performance.now() + phaseMs) % REQUEST_INTERVAL_MS))
  } while (record.isLong && record.error === undefined)
  flow.close()
  openFlows.delete(state)
  records.push(record)
  if (isLong && newFlowTimer) void runFlow(target, true)
}

function releaseFlows(isSelected: (record: FlowRecord) => boolean): void {
  for (const state of openFlows.values().filter(({ record }) => isSelected(record))) {
    state.isReleased = true
    state.flow.abort('released')
  }
}

const COMMANDS = {
  /** Sends one request on each of `count` new flows, and returns the replies. Stops early if flows fail. */
  async sample(target: FlowTarget, count: number, timeoutMs: number = FIRST_REPLY_TIMEOUT_MS): Promise<Reply[]> {
    const replies: Reply[] = []
    let remaining = count
    const work = async () => {
      while (remaining-- > 0) {
        const flow = new Flow(target)
        const reply = await flow.request(timeoutMs)
        flow.close()
        if (typeof reply === 'string') return
        replies.push(reply)
      }
    }
    await Promise.all(Array.from({ length: SAMPLE_CONCURRENCY }, work))
    return replies
  },

  /** Closes the flows of the previous call, and opens one to each target. They send only what `ask` commands. */
  open(targets: readonly FlowTarget[]): void {
    for (const flow of manualFlows) flow.close()
    manualFlows = targets.map((target) => new Flow(target))
  },

  /** Sends a request on each flow of `open` in turn, and returns the Pods that reply. Ends with the first error. */
  async ask(text: string): Promise<{ pods: string[]; error?: string }> {
    const pods: string[] = []
    for (const flow of manualFlows) {
      const reply = await flow.request(FIRST_REPLY_TIMEOUT_MS, text)
      if (typeof reply === 'string') return { pods, error: reply }
      pods.push(reply.pod)
    }
    return { pods }
  },

  /** Calls `open`, and gives each flow a single attempt. Replies over UDP may still be on their way afterwards. */
  async tryOnce(targets: readonly FlowTarget[]): Promise<void> {
    COMMANDS.open(targets)
    await Promise.all(manualFlows.map((flow) => flow.tryOnce()))
  },

  /** Returns, for each flow of `open`, the Pod of each reply so far. */
  listRepliers(): string[][] {
    return manualFlows.map(({ repliers }) => repliers)
  },

  /** Returns the total throughput of `count` downloads in Mbit/s, after slow start. */
  async download(ip: string, count: number): Promise<number> {
    const sockets = Array.from({ length: count }, () => connect(PORT, ip).resume())
    for (const socket of sockets) socket.write('download')
    const readAfter = async (delayMs: number) => {
      await sleep(delayMs)
      await sleep(1) // Timers run before the sockets are read.
      return { ms: performance.now(), bytes: sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0) }
    }
    const [start, end] = [await readAfter(2000), await readAfter(6000)]
    for (const socket of sockets) socket.resetAndDestroy()
    return (8 * (end.bytes - start.bytes)) / (end.ms - start.ms) / 1000
  },

  /** Starts the traffic: `count` long flows to each target, and a steady stream of short ones. */
  start(targets: readonly FlowTarget[], count: number): void {
    newFlowTimer = setInterval(() => {
      for (const target of targets) void runFlow(target, false)
    }, NEW_FLOW_INTERVAL_MS)
    for (const target of targets) for (let i = 0; i < count; i++) void runFlow(target, true)
  },

  /** Waits until each open flow has ended, or has got the reply to a new request. */
  async confirm(): Promise<void> {
    const startMs = performance.now()
    const states = [...openFlows]
    while (states.some((state) => openFlows.has(state) && state.confirmedMs < startMs)) await sleep(50)
  },

  /** Holds back all requests of the traffic, or lets them continue. */
  async setPaused(isPaused: boolean): Promise<void> {
    if (!isPaused) return pause?.resolve()
    pause = Promise.withResolvers()
    while (openFlows.values().some(({ flow }) => flow.isWaiting)) await sleep(50)
    await sleep(DELAYED_ACK_MS)
  },

  /** Closes the flows of Pods that end. They do not count as broken. */
  release(pods: readonly string[]): void {
    releaseFlows(({ pod = '' }) => pods.includes(pod))
  },

  /** Stops the traffic, and returns all its flows. */
  async stop(): Promise<FlowRecord[]> {
    clearInterval(newFlowTimer)
    newFlowTimer = undefined
    await COMMANDS.confirm()
    releaseFlows(() => true)
    await COMMANDS.confirm()
    return records.splice(0)
  },
}

process.on('message', ({ name, args }: { name: keyof ClientCommands; args: unknown[] }) => {
  void Promise.resolve(Reflect.apply(COMMANDS[name], undefined, args)).then((result) => process.send?.({ result }))
})
