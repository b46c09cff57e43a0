import { digits } from '@lib/digits'
import { space } from './space'
import { verb } from './verb.js'

export default ({ at }: { at: Date }): string => `${verb}${space}${digits(at)}`
