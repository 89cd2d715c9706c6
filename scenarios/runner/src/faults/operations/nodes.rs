//! What the cluster needs before a node can restart with other settings.

use super::{ATTEMPT, Effect, Operator};
use crate::cluster::config::security::{ITERATIONS, SALT, SCRAM, SECOND_PASSWORD, SECOND_USER};
use broker_client::ClientConfig;
use broker_security::ScramKeys;
use broker_types::NodeId;
use broker_wire::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use broker_wire::messages::convert::text;
use broker_wire::{Request, encode_request};

impl Operator {
    /// Static voters cannot change their addresses.
    pub(super) async fn record_voters(&self) -> Effect {
        self.replicas().await.map_err(|error| error.code.name())?;
        Ok("voters recorded")
    }

    /// Ends when all controllers know the user.
    pub(super) async fn create_second_user(&self, config: &ClientConfig, controllers: &[NodeId]) -> Effect {
        let user = ScramCredentialUpsertion::default()
            .with_name(text(SECOND_USER))
            .with_mechanism(SCRAM.scram_code())
            .with_iterations(ITERATIONS.cast_signed())
            .with_salt(SALT)
            .with_salted_password(ScramKeys::salted_password(SCRAM, SECOND_PASSWORD, &SALT, ITERATIONS).into());
        let request =
            Request::AlterUserScramCredentials(AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]));
        let key = (SECOND_USER.into(), SCRAM.scram_code());
        let knows = |node: &NodeId| {
            self.shared
                .metadata_view(*node)
                .is_some_and(|view| view.metadata().security().credentials().contains_key(&key))
        };
        for (host, port) in config.bootstrap.iter().cycle().take(10) {
            if controllers.iter().all(knows) {
                return Ok("users created");
            }
            let sending = async {
                let (mut connection, _) = config.connector.connect(&*self.env, host, *port).await.ok()?;
                connection.writer.write(encode_request(0, 1, None, &request).ok()?).await.ok()?;
                connection.reader.read(&mut bytes::BytesMut::new()).await.ok()
            };
            self.env.until(self.env.mono() + ATTEMPT / 20, sending).await;
            self.env.sleep(ATTEMPT / 20).await;
        }
        Err("not all controllers have the new password".to_owned())
    }
}
