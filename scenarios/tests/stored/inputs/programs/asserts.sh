#!/bin/sh
# Reports an assertion that holds and one that fails, and then runs its arguments.
printf '{"antithesis_assert":{"id":"%s","assert_type":"always","hit":true,"must_hit":true,"condition":%s}}\n' \
  started true balanced false >>"$ANTITHESIS_SDK_LOCAL_OUTPUT"
exec "$@"
