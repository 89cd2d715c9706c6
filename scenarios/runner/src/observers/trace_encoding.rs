//! Observations as bytes in the trace.

use broker_types::Observation;

/// The kind of trace event that holds one [`Observation`].
pub const OBSERVATION: u16 = sim::trace::kind::FIRST_FREE;

/// Encodes an observation as the payload of a trace event, and passes it to `use_it`.
pub(crate) fn encode<T>(fact: &Observation, use_it: impl FnOnce(&[u8]) -> T) -> T {
    // Almost all fit on the stack. A run has many thousands of them.
    if let Ok(payload) = postcard::to_slice(fact, &mut [0; 256]) {
        return use_it(payload);
    }
    use_it(&postcard::to_vec(fact).expect("every observation has an encoding"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use postcard::from_bytes_exact;
    use proptest::prelude::*;

    /// An observation made of `bytes`: a variant's number, then its fields.
    fn made_of(bytes: &[u8]) -> Option<Observation> {
        postcard::take_from_bytes(bytes).ok().map(|(fact, _)| fact)
    }

    proptest! {
        #[test]
        fn every_observation_reads_back_as_it_was_written(
            variant in 0u8..64,
            // Mostly flags and short lengths, so that many bytes make an observation.
            fields in prop::collection::vec(prop_oneof![3 => 0u8..2, 1 => 0u8..128], 400),
        ) {
            if let Some(fact) = made_of(&[&[variant], &fields[..]].concat()) {
                let bytes = encode(&fact, <[u8]>::to_vec);
                let again: Observation = from_bytes_exact(&bytes).unwrap();
                prop_assert_eq!(&again, &fact);
                prop_assert_eq!(encode(&again, <[u8]>::to_vec), bytes);
            }
        }
    }

    #[test]
    fn incomplete_and_overlong_payloads_are_errors() {
        let facts: Vec<_> = (0u8..=127).map_while(|variant| made_of(&[&[variant][..], &[0; 64]].concat())).collect();
        assert!(facts.len() > 30, "only {} variants can be made of zeros", facts.len());
        for fact in facts {
            let mut bytes = encode(&fact, <[u8]>::to_vec);
            assert!(from_bytes_exact::<Observation>(&bytes[..bytes.len() - 1]).is_err(), "{fact}: one byte is missing");
            bytes.push(0);
            assert!(from_bytes_exact::<Observation>(&bytes).is_err(), "{fact}: one byte too many");
        }
    }
}
