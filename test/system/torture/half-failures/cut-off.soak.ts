import { halfFailureTest } from './soak-test.ts'

halfFailureTest('cut-off', 'native and Kafka clients leave a broker that is cut off from its peers')
