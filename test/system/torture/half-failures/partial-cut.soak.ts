import { halfFailureTest } from './soak-test.ts'

halfFailureTest(
  'partial-cut',
  'topics pause only once while two of three zones are cut, and the third may not stop',
)
