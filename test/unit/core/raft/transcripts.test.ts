// Compares each Raft script's output with its transcript. See transcripts/README.md.

import { testTranscripts } from '../../../support/transcripts.ts'
import { SCRIPTS } from './transcript-scripts.ts'

testTranscripts('Raft', 'test/unit/core/raft/transcripts', SCRIPTS)
