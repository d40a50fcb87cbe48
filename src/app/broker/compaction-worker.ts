// The program of the compaction worker thread, bundled as build/bin/compaction-worker.js.

import { loadBrokerAddons, nodeCompute } from '../../io/compute/node-compute.ts'
import { lowerPriority, serveParent } from '../../io/worker/thread-worker.ts'
import { filterHandler } from '../../server/workers.ts'

loadBrokerAddons()
lowerPriority()
serveParent(filterHandler(nodeCompute))
