// The port for CPU-heavy JavaScript that must stay off the event loop. Messages are plain data and
// are copied; a typed array is copied with the whole buffer that it is a view of, unless that is a
// SharedArrayBuffer.

export interface Worker<Request, Response> {
  /** False after `stop` or a crash. */
  readonly running: boolean
  /** One call at a time. Rejects if the worker has ended, or ends before it responds. */
  call(request: Request): Promise<Response>
  /** Resolves when the worker has ended. Never rejects. */
  stop(): Promise<void>
}

export type StartWorker<Request, Response> = () => Worker<Request, Response>

/** The program of a worker. A rejection crashes the worker. */
export type WorkerHandler<Request, Response> = (request: Request) => Promise<Response>
