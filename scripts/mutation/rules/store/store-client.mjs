// The rules of the S3 client.

import { foundIn } from '../world-rule.mjs'

const inClient = foundIn('@store/s3/client', 's3: ')
const inCheck = foundIn('@store/s3/check-store', 's3: ')
const inRoles = foundIn('@store/s3/role-credentials', 's3: ')
const CHECK = '@store/check-store'
const STORE = '@store/s3/s3-store'
const DIAGNOSIS = '@store/s3/diagnosis'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_CLIENT_RULES = [
  inCheck('is refused, and left empty', 'a store that lets two writers win is refused', [
    CHECK,
    '«await check.race(1)»',
    'undefined',
  ]),
  inCheck('races without answers', 'a race needs its answers', [
    CHECK,
    '«errors.length > RACES_PER_ROUND / 2»',
    'false',
  ]),
  inCheck('missing bucket', 'the bucket is listed before it is written', [CHECK, '«await check.reach()»', 'undefined']),
  inClient('signed Content-MD5', 'a body has its MD5', [STORE, '«await md5(parts)»', "''"]),
  inClient('a request is repeated after', 'a conflict is repeated', [DIAGNOSIS, '«[408, 409, 429]»', '[408, 429]']),
  inClient('a request is repeated after', "a server's error is repeated", [DIAGNOSIS, '«status >= 500»', 'false']),
  inClient('silent server', 'silence is repeated', [
    '@store/s3/requests',
    "abort(new Failure(«'transient'»",
    "'unsupported'",
  ]),
  inClient('may outlast', 'progress extends the time limit', [
    '@store/s3/requests',
    'onProgress: «watch.progressed»',
    '() => {}',
  ]),
  inClient('no missing key', 'only NoSuchKey is a missing key', [
    STORE,
    "«textOf(bodyText(answer), 'Code') === 'NoSuchKey'»",
    'true',
  ]),
  inClient('is no success', 'an error with status 200 stores nothing', [
    STORE,
    'if («isSuccess(answer)»)',
    'answer.status === 200',
  ]),
  inClient('a range is refused', 'a range is the one asked for', [
    STORE,
    '«first !== position || last !== end - 1»',
    'false',
  ]),
  inClient('is short', 'a range has its length', [STORE, '«answer.body.length !== range.length»', 'false']),
  inRoles('renewed before', 'credentials are renewed early', [
    '@store/s3/role-credentials',
    '«this.#expiresMs - RENEW_BEFORE_MS»',
    'this.#expiresMs',
  ]),
]
