// Compares SWIM scripts with transcripts/. To regenerate them, run this and review the diff:
// REWRITE_TRANSCRIPTS=1 node --test build/test/unit/core/swim/transcripts.test.js

import { testTranscripts } from '../../../support/transcripts.ts'
import { SCRIPTS } from './transcript-scripts.ts'

testTranscripts('SWIM', 'test/unit/core/swim/transcripts', SCRIPTS)
