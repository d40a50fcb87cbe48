// The program of the digest worker thread, bundled as build/bin/digest-worker.js. Flushes wait for
// it, so it keeps the priority of the event loop.

import { serveParent } from '../../io/worker/thread-worker.ts'
import { digestHandler } from '../../server/workers.ts'

serveParent(digestHandler())
