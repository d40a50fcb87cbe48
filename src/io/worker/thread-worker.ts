// The Worker port on node:worker_threads.
//
// Buffers are copied, not transferred: after the first transfer, V8 recompiles the sending thread's
// typed array code with checks for detached buffers.

import { constants, setPriority } from 'node:os'
import { parentPort, Worker as Thread } from 'node:worker_threads'
import { assert, reportAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import type { Worker, WorkerHandler } from '../../ports/worker.ts'

/** `stop` gives a call this long to finish, so that a native codec is rarely interrupted. */
const STOP_GRACE_MS = 2000
/** A small young generation frees the buffers of earlier messages sooner. */
const YOUNG_GENERATION_MIB = 6

export class ThreadWorker<Request, Response> implements Worker<Request, Response> {
  private readonly thread: Thread
  private readonly exited: Promise<void>
  private pending: { resolve(response: Response): void; reject(error: Error): void } | undefined
  private endReason: Error | undefined

  /** The program at `path` must call `serveParent`. */
  constructor(path: string) {
    this.thread = new Thread(path, {
      // Flags of an embedding program, such as --input-type, can prevent the start.
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    })
    this.thread.on('message', (response: Response) => {
      this.pending?.resolve(response)
      this.pending = undefined
      if (!this.running) void this.thread.terminate()
    })
    this.thread.on('error', (cause: unknown) => {
      // An error keeps its name, but not its class, when it is copied from the thread.
      if (cause instanceof Error && cause.name === 'AssertionFailed') reportAssertion(cause)
      this.endReason ??= new Error(`the worker thread crashed: ${messageOf(cause)}`, { cause })
    })
    this.exited = new Promise((resolve) => {
      this.thread.once('exit', (code) => {
        this.endReason ??= new Error(`the worker thread exited with code ${code}`)
        this.pending?.reject(this.endReason)
        resolve()
      })
    })
  }

  get running(): boolean {
    return this.endReason === undefined
  }

  call(request: Request): Promise<Response> {
    return new Promise((resolve, reject) => {
      if (this.endReason !== undefined) throw this.endReason
      assert(this.pending === undefined, 'a worker takes one call at a time')
      this.thread.postMessage(request, [])
      this.pending = { resolve, reject }
    })
  }

  async stop(): Promise<void> {
    this.endReason ??= new Error('the worker thread was stopped')
    const terminate = (): void => void this.thread.terminate()
    const timer = setTimeout(terminate, STOP_GRACE_MS)
    if (this.pending === undefined) terminate()
    await this.exited
    clearTimeout(timer)
  }
}

/** Answers the calls of the ThreadWorker that started this thread. */
export function serveParent<Request, Response>(handler: WorkerHandler<Request, Response>): void {
  const port = parentPort
  assert(port !== null, 'this program runs in a worker thread')
  // Crash whatever --unhandled-rejections says, or the caller would wait forever.
  process.on('unhandledRejection', (error) => {
    throw error
  })
  port.on('message', (request: Request) => {
    void handler(request).then((response) => port.postMessage(response, []))
  })
}

/** Lets the event loop preempt this thread. Only Linux has a priority for each thread. */
export function lowerPriority(): void {
  if (process.platform !== 'linux') return
  try {
    setPriority(constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // The priority is lower already, or a sandbox forbids the change.
  }
}
