import { describe, expect, it } from 'vitest'
import { affectedChildren, fillSupervision, judge, SUPERVISION_DEFAULTS } from '#actors/runtime/supervision.js'

const failure = (given: Partial<Parameters<typeof judge>[0]> = {}) => ({
  options: SUPERVISION_DEFAULTS,
  history: [],
  nowMs: 1_000_000,
  random: 0,
  hasState: true,
  ...given,
})

describe('the supervision decision after a failure', () => {
  it('follows the onFailure option', () => {
    for (const onFailure of ['resume', 'stop', 'escalate'] as const) {
      expect(judge(failure({ options: fillSupervision({ onFailure }) }))).toEqual({ action: onFailure })
    }
    expect(judge(failure())).toEqual({ action: 'restart', pauseMs: 25, history: [1_000_000] })
  })

  it('is to restart instead of resume if the actor has no state yet', () => {
    const options = fillSupervision({ onFailure: 'resume' })
    expect(judge(failure({ options, hasState: false }))).toMatchObject({ action: 'restart' })
  })

  it('is to stop once restartsMax is exceeded within the window', () => {
    const options = fillSupervision({ restartsMax: 2, windowMs: 1_000 })
    expect(judge(failure({ options, history: [999_001, 999_500] }))).toEqual({ action: 'stop' })
    expect(judge(failure({ options, history: [999_000, 999_500] }))).toMatchObject({
      action: 'restart',
      history: [999_500, 1_000_000],
    })
    expect(judge(failure({ options: fillSupervision({ restartsMax: 0 }) }))).toEqual({ action: 'stop' })
  })

  it('includes a backoff that doubles up to a limit, with up to 50 percent jitter', () => {
    const options = fillSupervision({ restartsMax: 100, pauseMs: 100, pauseMsMax: 500 })
    const pause = (restarts: number, random: number) =>
      judge(failure({ options, random, history: Array.from({ length: restarts }, () => 999_999) }))
    expect([0, 1, 2, 3, 60].map((restarts) => pause(restarts, 0))).toMatchObject([
      { pauseMs: 50 },
      { pauseMs: 100 },
      { pauseMs: 200 },
      { pauseMs: 250 },
      { pauseMs: 250 },
    ])
    expect(pause(1, 0.5)).toMatchObject({ pauseMs: 150 })
    const none = fillSupervision({ restartsMax: Number.POSITIVE_INFINITY, pauseMs: 0 })
    const history = Array.from({ length: 2_000 }, () => 999_999)
    expect(judge(failure({ options: none, history }))).toMatchObject({ pauseMs: 0 })
    expect(pause(1, 0.999)).toMatchObject({ pauseMs: 199.9 })
  })

  it('applies to the children that the strategy selects, in spawn order', () => {
    const children = new Set(['a', 'b', 'c', 'd'])
    expect(affectedChildren('one-for-one', children, 'b')).toEqual(['b'])
    expect(affectedChildren('all-for-one', children, 'b')).toEqual(['a', 'b', 'c', 'd'])
    expect(affectedChildren('rest-for-one', children, 'b')).toEqual(['b', 'c', 'd'])
  })
})
