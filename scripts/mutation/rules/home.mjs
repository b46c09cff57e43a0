// Mutation rules for a log whose directory is replaced while it is open.

import { foundIn } from './world-rule.mjs'

const replaced = foundIn('@actors/log/replaced-directory', 'once its directory is replaced, ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const HOME_RULES = [
  replaced('leaves its successor alone', 'a log neither writes nor acknowledges', [
    '@core/storage/home-file-system',
    '«!isReplaced(this.home)»',
    'true',
  ]),
  foundIn('@core/storage/home-file-system')('differs from its neighbours', 'large inode numbers are compared exactly', [
    '@core/storage/home-file-system',
    '«!SHORT_ID.test(id)»',
    'false',
  ]),
]
