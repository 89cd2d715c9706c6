const _: fn() = || { use broker_types::observation::ProducerEntry as T; _ = |T { epoch: _, last_sequence: _, last_offset: _, transaction_start: _, coordinator_epoch: _, .. }: &T| (); };
