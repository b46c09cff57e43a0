// The parts of zod that check options and requests. The build bundles them into this module (scripts/build/bundle.mjs), because the whole
// library is slow to load.
export {
  array,
  boolean,
  custom,
  enum,
  type input,
  int,
  null,
  number,
  type output,
  record,
  strictObject,
  string,
  union,
  unknown,
  type ZodObject,
  type ZodType,
} from 'zod'
