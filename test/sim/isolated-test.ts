// Runs a soak test's file in a worker thread, isolated from the test runner.
//
// The runner tracks every promise to attribute errors. That table, and memory held by other tests,
// would distort the heap measurement.

import { test } from 'node:test'
import { isMainThread, parentPort, Worker } from 'node:worker_threads'

const DONE = ''

/** The test of the file at `url`, which has no other. */
export async function testApart(
  url: string,
  name: string,
  body: (report: (line: string) => void) => Promise<void>,
): Promise<void> {
  if (isMainThread) {
    void test(name, (t) => inThread(url, (line) => t.diagnostic(line)))
    return
  }
  await body((line) => parentPort?.postMessage(line))
  parentPort?.postMessage(DONE)
}

function inThread(url: string, report: (line: string) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(url))
    worker.on('message', (line: string) => {
      if (line === DONE) resolve()
      else report(line)
    })
    worker.on('error', reject)
    worker.on('exit', (code) => reject(new Error(`it ended with ${code}, and was not done`)))
  })
}
