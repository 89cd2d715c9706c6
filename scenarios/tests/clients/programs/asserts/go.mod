module asserts

go 1.19

require github.com/antithesishq/antithesis-sdk-go v0.4.3
