// Compares coordinator scripts with their transcripts. REWRITE_TRANSCRIPTS=1 regenerates them.

import { testTranscripts } from '../../../support/transcripts.ts'
import { LEASE_SCRIPTS } from './lease-transcript-scripts.ts'
import { RANGE_SCRIPTS } from './range-transcript-scripts.ts'
import { SEALED_SCRIPTS } from './sealed-transcript-scripts.ts'

const SCRIPTS = { ...RANGE_SCRIPTS, ...SEALED_SCRIPTS, ...LEASE_SCRIPTS }
testTranscripts('coordinator', 'test/unit/core/segment/transcripts/coordinator', SCRIPTS)
